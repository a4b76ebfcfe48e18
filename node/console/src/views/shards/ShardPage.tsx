import { useState } from "preact/hooks";
import { mergeShard, readShard } from "../../api/cluster";
import type { Replica } from "../../api/types";
import { count, rate, size } from "../../logic/format";
import { to } from "../../logic/links";
import { shareOf } from "../../logic/shards";
import type { Label } from "../../logic/words";
import { Loaded } from "../../parts/Loaded";
import { Card, Fact, Facts, Heading, Status, Why } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";
import { DryRun } from "../operations/DryRun";
import { roleOf, ShardState } from "./Placement";

function stateOf(replica: Replica): Label {
    if (!replica.isHealthy) return { text: "Silent or damaged", tone: "problem" };
    return replica.isDiskFull ? { text: "Its disk is full", tone: "warning" } : { text: "Up", tone: "good" };
}

export function ShardPage({ id }: { id: string }) {
    const load = useLoad(id, (signal) => readShard(id, signal), 1000);
    const [isMerging, setMerging] = useState(false);
    return (
        <>
            <Heading
                title={`Shard ${id}`}
                above={<a href={to.shards}>Shards</a>}
                below={id === "0" && "The controller. It keeps the cluster's own state, and no keys."}
            >
                {load.data?.start && (
                    <button type="button" onClick={() => setMerging(true)}>
                        Merge…
                    </button>
                )}
            </Heading>
            {isMerging && (
                <DryRun
                    title={`Merge shard ${id}`}
                    effect="It becomes one shard with its neighbour. Requests for the copied keys pause for a moment at the end."
                    change={mergeShard(id)}
                    onClose={() => setMerging(false)}
                />
            )}
            <Loaded of={load}>
                {(shard) => (
                    <>
                        <Card>
                            <Facts>
                                <Fact name="State">
                                    <ShardState shard={shard} />
                                </Fact>
                                <Fact name="Compressed size">{size(shard.bytes)}</Fact>
                                <Fact name="Reads a second">{rate(shard.readsPerSecond)}</Fact>
                                <Fact name="Writes a second">{rate(shard.writesPerSecond)}</Fact>
                                {shard.start !== null && (
                                    <>
                                        <Fact name="Share of hashes">{Number((100 * shareOf(shard)).toPrecision(3))} %</Fact>
                                        <Fact name="First hash">
                                            <code>{shard.start}</code>
                                        </Fact>
                                    </>
                                )}
                            </Facts>
                        </Card>
                        <Why sentences={shard.why} />
                        <Card title="Replicas">
                            <Table
                                label="Replicas"
                                rows={shard.replicas}
                                id={(replica) => replica.replicaId}
                                columns={[
                                    { name: "Node", cell: (replica) => <a href={to.node(replica.node)}>{replica.node}</a> },
                                    { name: "Role", cell: (replica) => roleOf(shard, replica) },
                                    { name: "State", cell: (replica) => <Status {...stateOf(replica)} /> },
                                    { name: "Lag", class: "number", cell: (replica) => count(replica.lag) },
                                ]}
                            />
                        </Card>
                    </>
                )}
            </Loaded>
        </>
    );
}
