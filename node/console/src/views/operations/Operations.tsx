import { useState } from "preact/hooks";
import { listOperations, readOperation } from "../../api/cluster";
import type { Operation } from "../../api/types";
import { duration, latency, moment } from "../../logic/format";
import { to } from "../../logic/links";
import { canCancel, isOpen, reasonOf, stateOf, titleOf } from "../../logic/words";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Fact, Facts, Heading, Status } from "../../parts/Page";
import { Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";
import { Cancel, Progress, UnderWay } from "./Progress";
import { Remaining } from "./Remaining";

function took({ startedAt, endedAt }: Operation) {
    const millis = endedAt ? Date.parse(endedAt) - Date.parse(startedAt) : null;
    return millis !== null && millis < 10_000 ? latency(millis) : duration(millis);
}

export function Operations() {
    const load = useLoad("operations", (signal) => listOperations("all", signal), 1000);
    return (
        <>
            <Heading title="Operations" below="Changes of the cluster, by operators and by the cluster itself." />
            <Loaded of={load}>
                {(operations) => (
                    <>
                        <UnderWay title="Under way" operations={operations.filter(isOpen)} />
                        <Ended operations={operations.filter((operation) => !isOpen(operation)).reverse()} />
                    </>
                )}
            </Loaded>
        </>
    );
}

const Ended = ({ operations }: { operations: Operation[] }) => (
    <Card title="Ended">
        {operations.length === 0 ? (
            <Empty title="No operation has ended yet.">The last 200 will be listed here.</Empty>
        ) : (
            <Table
                label="Ended"
                rows={operations}
                id={(operation) => operation.id}
                columns={[
                    {
                        name: "Operation",
                        class: "wide",
                        cell: (operation) => <a href={to.operation(operation.id)}>{titleOf(operation)}</a>,
                    },
                    { name: "Why", class: "extra", cell: reasonOf },
                    { name: "Result", cell: (operation) => <Status {...stateOf(operation)} /> },
                    { name: "Began", class: "number extra", cell: (operation) => moment(operation.startedAt) },
                    { name: "Took", class: "number extra", cell: took },
                ]}
            />
        )}
    </Card>
);

export function OperationPage({ id }: { id: string }) {
    const load = useLoad(
        id,
        (signal) => readOperation(id, signal),
        (operation) => (isOpen(operation) ? 1000 : 60_000),
    );
    const [isCancelling, setCancelling] = useState(false);
    return (
        <>
            <Heading title={load.data ? titleOf(load.data) : `Operation ${id}`} above={<a href={to.operations}>Operations</a>}>
                {load.data && canCancel(load.data) && (
                    <button type="button" onClick={() => setCancelling(true)}>
                        Cancel…
                    </button>
                )}
            </Heading>
            <Loaded of={load}>
                {(operation) => (
                    <>
                        <Card>
                            <Progress operation={operation} />
                            {operation.note && operation.kind !== "configure" && <p>{operation.note}</p>}
                            <Facts>
                                <Fact name="Number">{operation.id}</Fact>
                                <Fact name="Why">{reasonOf(operation)}</Fact>
                                <Fact name="Began">{moment(operation.startedAt)}</Fact>
                                {operation.endedAt && <Fact name="Took">{took(operation)}</Fact>}
                                {operation.shard !== null && (
                                    <Fact name="Shard">
                                        <a href={to.shard(operation.shard)}>Shard {operation.shard}</a>
                                    </Fact>
                                )}
                            </Facts>
                        </Card>
                        {operation.remaining && operation.remaining.length > 0 && (
                            <Card title={`Still on ${operation.node}`}>
                                <Remaining replicas={operation.remaining} />
                            </Card>
                        )}
                        {isCancelling && <Cancel operation={operation} onClose={() => setCancelling(false)} />}
                    </>
                )}
            </Loaded>
        </>
    );
}
