import { useState } from "preact/hooks";
import { listNodes, listOperations, listShards } from "../../api/cluster";
import { plural, rate, sentence, size } from "../../logic/format";
import { loadOf, type Measure } from "../../logic/shards";
import { Choice } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Heading, Notice } from "../../parts/Page";
import { useLoad } from "../../state/useLoad";
import { UnderWay } from "../operations/Progress";
import { MergeDown } from "./MergeDown";
import { Placement } from "./Placement";
import { Strip } from "./Strip";

async function loadShards(signal: AbortSignal) {
    const [{ shards, advice }, nodes, operations] = await Promise.all([
        listShards(signal),
        listNodes(signal),
        listOperations("open", signal),
    ]);
    return { shards, advice, nodes, operations };
}

export function Shards() {
    // The list takes the controller some 500 bytes a shard. A millisecond of rest for each keeps that at 0.5 MB a second.
    const load = useLoad("shards", loadShards, ({ shards }) => Math.max(1000, shards.length));
    const [measure, setMeasure] = useState<Measure>("size");
    const [isMerging, setMerging] = useState(false);
    const owners = load.data?.shards.filter((shard) => shard.start !== null);
    const bytes = owners?.reduce((sum, shard) => sum + (shard.bytes ?? 0), 0);
    const requests = owners?.reduce((sum, shard) => sum + (loadOf(shard) ?? 0), 0);
    return (
        <>
            <Heading
                title="Shards"
                below={
                    owners &&
                    `${plural(owners.length, "shard")} with ${size(bytes)} after compression, and ${rate(requests)} requests a second.`
                }
            >
                {owners && owners.length > 2 && (
                    <button type="button" onClick={() => setMerging(true)}>
                        Merge down…
                    </button>
                )}
            </Heading>
            {isMerging && owners && <MergeDown shards={owners.length} onClose={() => setMerging(false)} />}
            <Loaded of={load}>
                {({ shards, advice, nodes, operations }) => (
                    <>
                        {advice && (
                            <Notice tone="plain" title="Advice:">
                                {sentence(advice)}
                            </Notice>
                        )}
                        <Card
                            title="Hash space"
                            tools={
                                <Choice
                                    label="Height of the bars"
                                    value={measure}
                                    options={{ size: "By size", load: "By load" }}
                                    onChange={setMeasure}
                                />
                            }
                        >
                            <Strip shards={shards} measure={measure} />
                        </Card>
                        <Placement shards={shards} nodes={nodes} />
                        <UnderWay
                            title="Splits, merges and moves"
                            operations={operations.filter(({ shard, downTo, upTo }) => shard !== null || downTo || upTo)}
                        />
                    </>
                )}
            </Loaded>
        </>
    );
}
