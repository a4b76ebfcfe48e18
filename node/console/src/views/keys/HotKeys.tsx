import { listHotKeys } from "../../api/cluster";
import { keyOf } from "../../logic/bytes";
import { count, rate } from "../../logic/format";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Meter } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";

/** The nodes report only so much of a key. */
const reportedBytes = 128;

export function HotKeys() {
    const load = useLoad("hot keys", listHotKeys, 2000);
    return (
        <Card title="The busiest keys of the last second">
            <Loaded of={load}>
                {(keys) =>
                    keys.length === 0 ? (
                        <Empty title="No key stands out.">Keys show here while they get a large share of their shard's requests.</Empty>
                    ) : (
                        <>
                            <Table
                                label="Hot keys"
                                rows={keys.map((hot, place) => ({ ...hot, place, path: keyOf(hot) }))}
                                id={(hot) => hot.place}
                                columns={[
                                    {
                                        name: "Key",
                                        class: "wide",
                                        cell: ({ path }) => (
                                            <a href={path.length < reportedBytes ? to.key(path) : to.keys(path)}>
                                                <ByteText bytes={path} isCut={path.length >= reportedBytes} />
                                            </a>
                                        ),
                                    },
                                    { name: "Shard", class: "extra", cell: (hot) => <a href={to.shard(hot.shard)}>Shard {hot.shard}</a> },
                                    {
                                        name: "Share of its requests",
                                        class: "extra",
                                        cell: (hot) => (
                                            <span class="metered">
                                                <Meter part={hot.percentOfShard / 100} />
                                                {count(hot.percentOfShard)} %
                                            </span>
                                        ),
                                    },
                                    { name: "Reads/s", class: "number", cell: (hot) => rate(hot.readsPerSecond) },
                                    { name: "Writes/s", class: "number", cell: (hot) => rate(hot.writesPerSecond) },
                                ]}
                            />
                            <p class="faint">The figures come from samples, so a share of a few percent is noise.</p>
                        </>
                    )
                }
            </Loaded>
        </Card>
    );
}
