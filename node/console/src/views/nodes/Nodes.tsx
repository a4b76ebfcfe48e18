import { listNodes } from "../../api/cluster";
import type { AdminNode, Member, Overview } from "../../api/types";
import { byName, count, latency, plural, rate, sentence, size } from "../../logic/format";
import { to } from "../../logic/links";
import { loadOf } from "../../logic/shards";
import { nodeStateOf } from "../../logic/words";
import { Loaded } from "../../parts/Loaded";
import { Card, Heading, Meter, Notice, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";
import { type Load, useLoad } from "../../state/useLoad";

type Row = Member & { node: AdminNode | undefined };

const own: Column<Row>[] = [
    { name: "Node", cell: (row) => <a href={to.node(row.name)}>{row.name}</a> },
    { name: "State", cell: (row) => <Status {...nodeStateOf(row, row.node)} /> },
    { name: "Release", class: "extra", cell: (row) => row.release ?? "–" },
    { name: "Disk sync", class: "number extra", cell: (row) => latency(row.syncMillis) },
];

const fromController: Column<Row>[] = [
    { name: "Zone", class: "extra", cell: ({ node }) => node?.zone ?? <span class="faint">–</span> },
    { name: "Disk", cell: ({ node }) => node && <Disk node={node} /> },
    { name: "Replicas", class: "number extra", cell: ({ node }) => count(node?.replicas) },
    { name: "Leads", class: "number extra", cell: ({ node }) => count(node?.leaders) },
    { name: "Compressed data", class: "number extra", cell: ({ node }) => size(node?.bytes) },
    { name: "Requests/s", class: "number extra", cell: ({ node }) => rate(node && loadOf(node)) },
];

/** Names, answers and releases come from the asked node, so they show also without a controller or the right to monitor. */
export function Nodes({ overview }: { overview: Load<Overview> }) {
    const { data: nodes, error } = useLoad("nodes", listNodes, 2000);
    const zones = new Set(nodes?.flatMap((node) => node.zone ?? [])).size;
    const members = overview.data?.nodes;
    return (
        <>
            <Heading
                title="Nodes"
                below={
                    members &&
                    `${plural(members.length, "node")}${zones ? ` in ${plural(zones, "zone")}` : ""}. Open one to drain or remove it.`
                }
            />
            {error && error.code !== "unreachable" && (
                <Notice tone={error.mayPass ? "warning" : "plain"} title={`Zones, disks and load are ${nodes ? "old" : "not shown"}.`}>
                    {sentence(error.problem.detail ?? error.message)}
                </Notice>
            )}
            <Loaded of={overview}>
                {(overview) => (
                    <Card>
                        <Table<Row>
                            label="Nodes"
                            rows={overview.nodes
                                .map((member) => ({ ...member, node: nodes?.find((node) => node.name === member.name) }))
                                .sort(byName)}
                            rowsPerPage={100}
                            id={(row) => row.name}
                            columns={error && !nodes ? own : [...own, ...fromController]}
                        />
                    </Card>
                )}
            </Loaded>
        </>
    );
}

/** Free is what the disk can take before it reaches its floor. The bar shows the free part, as its label does. */
export function Disk({ node: { roomBytes, capacityBytes } }: { node: AdminNode }) {
    if (roomBytes === null || !capacityBytes) return <>–</>;
    return (
        <span class="metered">
            <Meter part={roomBytes / capacityBytes} isAlarming={roomBytes <= 0} />
            {roomBytes > 0 ? `${size(roomBytes)} free` : "Full"}
        </span>
    );
}
