import { useState } from "preact/hooks";
import { changeNode, readNode } from "../../api/cluster";
import type { Overview } from "../../api/types";
import { count, day, duration, rate, size } from "../../logic/format";
import { to } from "../../logic/links";
import { nodeStateOf } from "../../logic/words";
import { Elsewhere } from "../../parts/Elsewhere";
import { Loaded } from "../../parts/Loaded";
import { Card, Fact, Facts, Heading, Notice, Status, Why } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";
import { DryRun } from "../operations/DryRun";
import { Disk } from "./Nodes";

const verbs = {
    drain: {
        word: "Drain",
        effect: "It gets no new replicas, and keeps its own until other nodes can take them. It stays a member, and you can undrain it.",
    },
    undrain: { word: "Undrain", effect: "It takes replicas again." },
    remove: {
        word: "Remove",
        effect: "It loses its replicas, and the cluster refuses its disk for ever. If its process still runs, it ends.",
    },
};

const verbsByState = { active: ["drain", "remove"], draining: ["undrain", "remove"], learner: ["remove"], removing: [] } as const;

export function NodePage({ name, overview }: { name: string; overview: Overview | undefined }) {
    const load = useLoad(name, (signal) => readNode(name, signal), 2000);
    const [verb, setVerb] = useState<keyof typeof verbs | null>(null);
    const member = overview?.nodes.find((node) => node.name === name);
    const state = load.data?.state;
    const offered = state ? verbsByState[state] : [];
    return (
        <>
            <Heading title={name} above={<a href={to.nodes}>Nodes</a>}>
                {offered.map((verb) => (
                    <button key={verb} type="button" onClick={() => setVerb(verb)}>
                        {verbs[verb].word}…
                    </button>
                ))}
            </Heading>
            <Loaded of={load}>
                {(node) => (
                    <>
                        <Card>
                            <Facts>
                                <Fact name="State">
                                    <Status {...nodeStateOf(member, node)} />
                                </Fact>
                                <Fact name="Zone">{node.zone ?? "None"}</Fact>
                                <Fact name="Release">{member?.release ?? "–"}</Fact>
                                <Fact name="Running for">{duration(member?.uptimeMillis)}</Fact>
                                <Fact name="Memory">{size(member?.residentBytes)}</Fact>
                                <Fact name={`Disk of ${size(node.capacityBytes)}`}>
                                    <Disk node={node} />
                                </Fact>
                                <Fact name="Replicas">
                                    {count(node.replicas)}, with {size(node.bytes)} compressed
                                    {node.isController && <p class="faint">and the controller's</p>}
                                </Fact>
                                <Fact name="Shards it leads">{count(node.leaders)}</Fact>
                                <Fact name="Reads a second">{rate(node.readsPerSecond)}</Fact>
                                <Fact name="Writes a second">{rate(node.writesPerSecond)}</Fact>
                                <Fact name="Address for clients" isLong>
                                    {node.clientUrl ?? "–"}
                                </Fact>
                                <Fact name="Address for peers" isLong>
                                    {node.peerAddress}
                                </Fact>
                                {member?.certificates?.map(({ port, expires }) => (
                                    <Fact key={port} name={`Certificate for ${port}`}>
                                        until {day(expires)}
                                    </Fact>
                                ))}
                            </Facts>
                        </Card>
                        <Why sentences={node.why} />
                        {!!member?.memory?.length && (
                            <details class="card">
                                <summary>Memory plan</summary>
                                <Table
                                    label="Memory parts"
                                    rows={member.memory}
                                    rowsPerPage={50}
                                    id={(part) => part.name}
                                    columns={[
                                        { name: "Part", class: "wide", cell: (part) => part.name },
                                        { name: "Planned", class: "number", cell: (part) => size(part.plannedBytes) },
                                        { name: "In use", class: "number", cell: (part) => size(part.usedBytes) },
                                        { name: "Peak", class: "number extra", cell: (part) => size(part.peakBytes) },
                                    ]}
                                />
                            </details>
                        )}
                    </>
                )}
            </Loaded>
            {verb && (
                <DryRun
                    title={`${verbs[verb].word} ${name}`}
                    effect={verbs[verb].effect}
                    change={changeNode(name, verb)}
                    mustType={verb === "remove" ? name : undefined}
                    onClose={() => setVerb(null)}
                >
                    {verb === "remove" && name === overview?.node && (
                        <Notice tone="warning" title="This page will end.">
                            It is served by {name}, which stops once it is removed.
                            <Elsewhere overview={overview} address={to.node(name)} />
                        </Notice>
                    )}
                </DryRun>
            )}
        </>
    );
}
