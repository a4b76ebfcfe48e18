import { useState } from "preact/hooks";
import { cancelOperation } from "../../api/cluster";
import type { Operation } from "../../api/types";
import { to } from "../../logic/links";
import { canCancel, effectsOfCancel, reasonOf, stages, stateOf, titleOf, workOf } from "../../logic/words";
import { Card, Empty, Meter, Status } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { DryRun } from "./DryRun";

export function Progress({ operation }: { operation: Operation }) {
    const step = stages.findIndex((stage) => stage.id === operation.stage);
    const waitsFor = operation.waitsFor ?? operation.remaining?.find((replica) => replica.waitsFor)?.waitsFor;
    return (
        <>
            {operation.state !== "running" ? (
                <Status {...stateOf(operation)} />
            ) : step >= 0 ? (
                <span class="metered">
                    <Meter part={(step + 0.5) / stages.length} />
                    Step {step + 1} of {stages.length}: {stages[step]?.text.toLowerCase()}
                </span>
            ) : (
                <Status tone="changing" text={workOf(operation)} />
            )}
            {waitsFor && <p class="faint">Waits for: {waitsFor}</p>}
        </>
    );
}

export const Cancel = ({ operation, onClose }: { operation: Operation; onClose: () => void }) => (
    <DryRun
        title={`Cancel operation ${operation.id}`}
        effect={`${titleOf(operation)}: ${effectsOfCancel[operation.kind]}`}
        change={cancelOperation(operation.id)}
        onClose={onClose}
    />
);

export function UnderWay({ title, operations }: { title: string; operations: Operation[] }) {
    const [cancelled, setCancelled] = useState<Operation | null>(null);
    return (
        <Card title={title}>
            {operations.length === 0 ? (
                <Empty title="Nothing is under way.">
                    Shards move when nodes come and go. A cluster with several shards also splits them as they grow.
                </Empty>
            ) : (
                <Table
                    label={title}
                    class="stacks"
                    rows={operations}
                    rowsPerPage={10}
                    id={(operation) => operation.id}
                    columns={[
                        {
                            name: "Operation",
                            class: "wide",
                            cell: (operation) => (
                                <>
                                    <a href={to.operation(operation.id)}>{titleOf(operation)}</a>
                                    <p class="faint">{reasonOf(operation)}</p>
                                </>
                            ),
                        },
                        { name: "Progress", class: "wide", cell: (operation) => <Progress operation={operation} /> },
                        {
                            name: "Action",
                            heading: <span class="unseen">Action</span>,
                            class: "number",
                            cell: (operation) =>
                                canCancel(operation) && (
                                    <button
                                        type="button"
                                        aria-label={`Cancel: ${titleOf(operation)}`}
                                        onClick={() => setCancelled(operation)}
                                    >
                                        Cancel…
                                    </button>
                                ),
                        },
                    ]}
                />
            )}
            {cancelled && <Cancel operation={cancelled} onClose={() => setCancelled(null)} />}
        </Card>
    );
}
