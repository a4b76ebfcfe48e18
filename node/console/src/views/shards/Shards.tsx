import { useState } from "preact/hooks";
import { listNodes, listOperations, listShards } from "../../api/cluster";
import { plural, rate, size } from "../../logic/format";
import { loadOf, type Measure } from "../../logic/shards";
import { Choice } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Heading } from "../../parts/Page";
import { useLoad } from "../../state/useLoad";
import { UnderWay } from "../operations/Progress";
import { Placement } from "./Placement";
import { Strip } from "./Strip";

async function loadShards(signal: AbortSignal) {
    const [shards, nodes, operations] = await Promise.all([listShards(signal), listNodes(signal), listOperations("open", signal)]);
    return { shards, nodes, operations };
}

export function Shards() {
    // The list takes the controller some 500 bytes a shard. A millisecond of rest for each keeps that at 0.5 MB a second.
    const load = useLoad("shards", loadShards, ({ shards }) => Math.max(1000, shards.length));
    const [measure, setMeasure] = useState<Measure>("size");
    const owners = load.data?.shards.filter((shard) => shard.start !== null);
    const bytes = owners?.reduce((sum, shard) => sum + (shard.bytes ?? 0), 0);
    const requests = owners?.reduce((sum, shard) => sum + (loadOf(shard) ?? 0), 0);
    return (
        <>
            <Heading
                title="Shards"
                below={owners && `${plural(owners.length, "shard")} with ${size(bytes)} and ${rate(requests)} requests a second.`}
            />
            <Loaded of={load}>
                {({ shards, nodes, operations }) => (
                    <>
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
                        <UnderWay title="Splits and moves" operations={operations.filter((operation) => operation.shard !== null)} />
                    </>
                )}
            </Loaded>
        </>
    );
}
