import { useEffect, useState } from "preact/hooks";
import { readVersions } from "../../api/keys";
import type { Bytes } from "../../logic/bytes";
import { size } from "../../logic/format";
import { before, type Revision } from "../../logic/json";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Loaded } from "../../parts/Loaded";
import { Card } from "../../parts/Page";
import { Pager, Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";

const ends = { more: "", created: "The last row is where the key was created.", compacted: "Older versions are no longer kept." };

export function History({ path, newest }: { path: Bytes; newest: Revision }) {
    const [pages, setPages] = useState<Revision[]>([]);
    const load = useLoad(`page ${pages.length}`, (signal) => readVersions(path, pages.at(-1) ?? newest, signal));
    const [first, last] = [load.data?.versions[0], load.data?.versions.at(-1)];
    // A read that is under way may finish first. Otherwise the history of a busy key would never show.
    const isBehind = pages.length === 0 && first !== undefined && first.revision !== newest;
    useEffect(() => {
        if (isBehind) load.reload();
    }, [isBehind, load.data]);
    return (
        <Card title="History">
            <Loaded of={load}>
                {({ versions, end }) => (
                    <>
                        <Table
                            label="History"
                            rows={versions}
                            id={(version) => version.revision}
                            columns={[
                                { name: "Revision", cell: ({ revision }) => <a href={to.key(path, revision)}>{revision}</a> },
                                {
                                    name: "Value",
                                    class: "wide",
                                    cell: ({ value, bytes }) => (
                                        <ByteText bytes={value} isValue maxBytes={120} isCut={bytes > value.length} />
                                    ),
                                },
                                { name: "Size", class: "number extra", cell: ({ bytes }) => size(bytes) },
                            ]}
                        />
                        {end !== "more" && <p class="faint">{ends[end]}</p>}
                    </>
                )}
            </Loaded>
            <Pager
                words={["Newer", "Older"]}
                onPrevious={pages.length > 0 ? () => setPages(pages.slice(0, -1)) : null}
                onNext={last && load.data?.end === "more" ? () => setPages([...pages, before(last.revision)]) : null}
            />
        </Card>
    );
}
