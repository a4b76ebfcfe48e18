// The grid of shards and nodes.

import { useMemo, useState } from "preact/hooks";
import type { AdminNode, Replica, Shard } from "../../api/types";
import { byName, count, rate, size } from "../../logic/format";
import { to } from "../../logic/links";
import { loadOf, matching, nameOf, type Order, sorted, troubleOf } from "../../logic/shards";
import { Choice, verbatim } from "../../parts/Controls";
import { Card, Empty, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";

const filters = { all: "All shards", trouble: "In trouble", changing: "Changing" };
const orders = { hash: "In hash order", size: "Largest first", load: "Busiest first", lag: "Most lag first" };

/** With more nodes, a page shows only those that have one of its shards, in narrow columns. */
const maxWideNodes = 10;

export function Placement({ shards, nodes }: { shards: Shard[]; nodes: AdminNode[] }) {
    const [search, setSearch] = useState("");
    const [filter, setFilter] = useState<keyof typeof filters>("all");
    const [order, setOrder] = useState<Order>("hash");
    const found = useMemo(() => sorted(matching(shards, search), order), [shards, search, order]);
    const rows = found.filter((shard) => filter === "all" || (filter === "trouble" ? troubleOf(shard) : shard.operation) !== null);
    const tools = (
        <>
            <input
                aria-label="Shard or node"
                placeholder="Shard or node"
                value={search}
                onInput={(event) => setSearch(event.currentTarget.value)}
                {...verbatim}
            />
            <Choice label="Which shards" value={filter} options={filters} onChange={setFilter} />
            <Choice label="Order" value={order} options={orders} onChange={setOrder} />
        </>
    );
    return (
        <Card title="Replicas" tools={tools}>
            {rows.length === 0 ? (
                <Empty title="No shard matches." />
            ) : (
                <Table
                    key={`${search} ${filter} ${order}`}
                    label="Replicas by shard and node"
                    class={nodes.length > maxWideNodes ? "grid dense" : "grid"}
                    rows={rows}
                    rowsPerPage={nodes.length > maxWideNodes ? 15 : 25}
                    id={(shard) => shard.id}
                    columns={(shown) => columnsOf(shown, nodes)}
                />
            )}
            <p class="legend">
                <span>
                    <i class="replica leader" /> Leader
                </span>
                <span>
                    <i class="replica voter" /> Follower
                </span>
                <span>
                    <i class="replica learner" /> Learner, still copying
                </span>
                <span>
                    <i class="replica failed" /> Silent or damaged
                </span>
                <span>A number is the lag, in log entries.</span>
            </p>
        </Card>
    );
}

function columnsOf(shown: Shard[], nodes: AdminNode[]): Column<Shard>[] {
    const used = new Set(shown.flatMap((shard) => shard.replicas.map((replica) => replica.node)));
    const columns = nodes
        .filter((node) => nodes.length <= maxWideNodes || used.has(node.name))
        .sort((a, b) => byName({ name: a.zone ?? "" }, { name: b.zone ?? "" }) || byName(a, b))
        .map(({ name, zone }, i, all) => ({
            name: `node ${name}`,
            heading: (
                <>
                    <a href={to.node(name)} tabIndex={-1} title={zone === null ? undefined : `Zone ${zone}`}>
                        {name}
                    </a>
                    {zone !== null && <small>{zone}</small>}
                </>
            ),
            class: zone !== null && zone !== all[i - 1]?.zone ? "node begins-zone" : "node",
            cell: (shard: Shard) => {
                const replica = shard.replicas.find((replica) => replica.node === name);
                return replica && <Mark shard={shard} replica={replica} />;
            },
        }));
    return [
        { name: "Shard", cell: (shard) => <a href={to.shard(shard.id)}>{nameOf(shard)}</a> },
        { name: "State", cell: (shard) => <ShardState shard={shard} /> },
        { name: "Size", class: "number extra", cell: (shard) => shard.start !== null && size(shard.bytes) },
        { name: "Requests/s", class: "number extra", cell: (shard) => shard.start !== null && rate(loadOf(shard)) },
        ...columns,
    ];
}

export const roleOf = (shard: Shard, replica: Replica) =>
    replica.role === "learner" ? "Learner" : replica.node === shard.leader ? "Leader" : "Follower";

function Mark({ shard, replica }: { shard: Shard; replica: Replica }) {
    const role = roleOf(shard, replica);
    const words = `${role} on ${replica.node}${replica.isHealthy ? "" : ", silent or damaged"}${replica.lag ? `, ${count(replica.lag)} behind` : ""}`;
    const shape = !replica.isHealthy ? "failed" : role === "Follower" ? "voter" : role.toLowerCase();
    return (
        <span class="mark" role="img" aria-label={words} title={words}>
            <i class={`replica ${shape}`} />
            {replica.lag ? <small>{count(replica.lag)}</small> : null}
        </span>
    );
}

export function ShardState({ shard }: { shard: Shard }) {
    const trouble = troubleOf(shard);
    if (shard.operation === null) return trouble ? <Status {...trouble} /> : <span class="faint">Fine</span>;
    return (
        <a href={to.operation(shard.operation)}>
            <Status {...(trouble ?? { text: "Changing", tone: "changing" })} />
        </a>
    );
}
