import { readLock } from "../../api/leases";
import { type Bytes, fromMembers, fromNotation, keyOf, toNotation } from "../../logic/bytes";
import { count } from "../../logic/format";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Lookup } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Fact, Facts } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { go } from "../../state/page";
import { useLoad } from "../../state/useLoad";
import { KeyLink, LeaseLink } from "./Links";

export const Lock = ({ name }: { name: Bytes }) => (
    <>
        <Lookup
            label="Lock"
            hint="The name of a lock or election"
            value={toNotation(name)}
            verb="Show"
            onSubmit={(text) => go(to.lock(fromNotation(text)))}
        />
        {name.length > 0 ? (
            <Queue name={name} />
        ) : (
            <Card>
                <Empty title="Name a lock to see who holds it and who waits.">Locks are ordinary keys, so there is no list of them.</Empty>
            </Card>
        )}
    </>
);

function Queue({ name }: { name: Bytes }) {
    const load = useLoad(toNotation(name), (signal) => readLock(name, signal), 2000);
    return (
        <Loaded of={load}>
            {(lock) => {
                if (!lock)
                    return (
                        <Card>
                            <Empty title="Nobody holds this lock.">The next to ask for it gets it at once.</Empty>
                        </Card>
                    );
                const { holder, waiters, hasMore } = lock;
                const value = fromMembers(holder.value, holder.valueBase64);
                return (
                    <>
                        <Card title="Holder">
                            <KeyLink path={keyOf(holder)} />
                            <Facts>
                                <Fact name="Lease">{holder.lease ? <LeaseLink id={holder.lease} /> : "None"}</Fact>
                                <Fact name="Fencing token">{holder.token}</Fact>
                                <Fact name="Waiting">{count(holder.waiting)}</Fact>
                                {value.length > 0 && (
                                    <Fact name="Value">
                                        <ByteText bytes={value} isValue />
                                    </Fact>
                                )}
                            </Facts>
                        </Card>
                        <Card title="Waiters">
                            {waiters.length === 0 ? (
                                <Empty title="Nobody waits." />
                            ) : (
                                <Table
                                    label="Waiters"
                                    rows={waiters.map((waiter, i) => ({ ...waiter, place: i + 1 }))}
                                    id={(waiter) => waiter.place}
                                    columns={[
                                        { name: "Place", cell: (waiter) => (hasMore ? "–" : waiter.place) },
                                        { name: "Key", class: "wide", cell: (waiter) => <KeyLink path={keyOf(waiter)} /> },
                                        { name: "Since revision", class: "number extra", cell: (waiter) => waiter.created },
                                    ]}
                                />
                            )}
                            {hasMore && <p class="faint">More wait than can be listed. Others may stand between these.</p>}
                        </Card>
                    </>
                );
            }}
        </Loaded>
    );
}
