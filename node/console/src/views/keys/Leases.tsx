import { listLeases, readLease } from "../../api/leases";
import type { Lease } from "../../api/types";
import { keyOf } from "../../logic/bytes";
import { count, duration } from "../../logic/format";
import { to } from "../../logic/links";
import { Lookup } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Fact, Facts, Heading, Meter } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { go } from "../../state/page";
import { useLoad } from "../../state/useLoad";
import { KeyLink, LeaseLink } from "./Links";

const TimeLeft = ({ lease }: { lease: Lease }) => (
    <span class="metered">
        <Meter part={lease.remainingMillis / (1000 * lease.ttl)} />
        {duration(lease.remainingMillis)}
    </span>
);

const ownerOf = (lease: Lease) => lease.owner ?? (lease.ownerId ? `deleted user ${lease.ownerId}` : "");

export function Leases() {
    const load = useLoad("leases", listLeases, 5000);
    return (
        <>
            <Lookup label="Lease" hint="The id of a lease" value="" verb="Open" onSubmit={(id) => go(to.lease(id.trim()))} />
            <Card>
                <Loaded of={load}>
                    {({ leases, hasMore }) =>
                        leases.length === 0 ? (
                            <Empty title="There are no leases that you may see.">A lease keeps keys alive while its owner renews it.</Empty>
                        ) : (
                            <>
                                <Table
                                    label="Leases"
                                    rows={leases}
                                    id={(lease) => lease.id}
                                    columns={[
                                        { name: "Lease", cell: (lease) => <LeaseLink id={lease.id} /> },
                                        { name: "Time left", cell: (lease) => <TimeLeft lease={lease} /> },
                                        { name: "Granted for", class: "number extra", cell: (lease) => duration(1000 * lease.ttl) },
                                        ...(leases.some(ownerOf) ? [{ name: "Owner", cell: ownerOf }] : []),
                                    ]}
                                />
                                {hasMore && (
                                    <p class="faint">There are more than these {count(leases.length)}. Open any other by its id.</p>
                                )}
                            </>
                        )
                    }
                </Loaded>
            </Card>
        </>
    );
}

export function LeasePage({ id }: { id: string }) {
    const load = useLoad(
        id,
        (signal) => readLease(id, signal),
        (lease) => Math.max(2000, lease?.keys?.length ?? 0),
    );
    return (
        <>
            <Heading title={`Lease ${id}`} above={<a href={to.leases}>Leases</a>} />
            <Loaded of={load}>
                {(lease) => (
                    <Card>
                        {lease ? (
                            <>
                                <Facts>
                                    <Fact name="Time left">
                                        <TimeLeft lease={lease} />
                                    </Fact>
                                    <Fact name="Granted for">{duration(1000 * lease.ttl)}</Fact>
                                    {lease.ownerId && <Fact name="Owner">{ownerOf(lease)}</Fact>}
                                    <Fact name="Keys">{count(lease.keys?.length)}</Fact>
                                </Facts>
                                {lease.keys && lease.keys.length > 0 && (
                                    <Table
                                        label="Keys of the lease"
                                        rows={lease.keys}
                                        id={(item) => keyOf(item).join()}
                                        columns={[
                                            {
                                                name: "Its keys",
                                                class: "wide",
                                                cell: (item) => <KeyLink path={keyOf(item)} />,
                                            },
                                        ]}
                                    />
                                )}
                            </>
                        ) : (
                            <Empty title="There is no such lease.">It has ended, or it never was.</Empty>
                        )}
                    </Card>
                )}
            </Loaded>
        </>
    );
}
