import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { ClusterChange } from "../../api/cluster";
import type { Operation } from "../../api/types";
import { plural, sentence, size } from "../../logic/format";
import { to } from "../../logic/links";
import { replicasOf } from "../../logic/words";
import { Dialog, Form, verbatim } from "../../parts/Controls";
import { ChangeFailure, Loaded } from "../../parts/Loaded";
import { Notice } from "../../parts/Page";
import { go } from "../../state/page";
import { useChange } from "../../state/useChange";
import { useLoad } from "../../state/useLoad";
import { Remaining } from "./Remaining";

interface Props {
    /** Also the text of the button that makes the change. */
    title: string;
    effect: string;
    change: ClusterChange;
    /** For a change that cannot be taken back. */
    mustType?: string;
    onClose: () => void;
    /** Warnings that the cluster cannot know of. */
    children?: ComponentChildren;
}

/** Every change of the cluster goes through here. There is no button for it until its dry run has succeeded. */
export function DryRun({ title, effect, change, mustType, onClose, children }: Props) {
    const plan = useLoad(title, (signal) => change(true, signal));
    const [typed, setTyped] = useState("");
    const { run, isBusy, error } = useChange();
    const isOffered = plan.data !== undefined && error?.problem.outcome !== "unknown";
    const isReady = isOffered && (mustType ?? typed) === typed;

    async function apply() {
        const { id } = await change(false);
        onClose();
        go(to.operation(id));
    }

    return (
        <Dialog title={`${title}?`} onClose={onClose}>
            <Form class="stack" onSubmit={() => isReady && run(apply)}>
                <p>{effect}</p>
                {plan.error && !plan.error.mayPass ? (
                    <ChangeFailure error={plan.error} check="" />
                ) : (
                    <Loaded of={plan}>{(operation) => <Plan operation={operation} isSent={isBusy || error !== undefined} />}</Loaded>
                )}
                {isOffered && children}
                {isOffered && mustType && (
                    <label>
                        Type {mustType} to confirm
                        <input value={typed} onInput={(event) => setTyped(event.currentTarget.value)} {...verbatim} />
                    </label>
                )}
                <ChangeFailure error={error} check="Look at the operations before you repeat it." />
                <div class="actions end">
                    <button type="button" onClick={onClose}>
                        Close
                    </button>
                    {isOffered && (
                        <button type="submit" class={mustType ? "danger" : "primary"} aria-disabled={!isReady || isBusy}>
                            {title}
                        </button>
                    )}
                </div>
            </Form>
        </Dialog>
    );
}

function mergesOf({ state, source, shard, bytes, oldestRevision, shardCount, downTo, waitsFor }: Operation): string {
    if (state !== "planned") return "";
    if (source !== undefined) {
        const copy = `Shard ${source} would merge into shard ${shard}, which copies about ${size(bytes)}.`;
        return `${copy} The oldest readable revision would be ${oldestRevision}. `;
    }
    if (shardCount === undefined || downTo === undefined) return "";
    const wait = waitsFor ? `It would wait for ${waitsFor}. ` : "";
    return `The cluster has ${shardCount} shards, so this takes ${plural(shardCount - downTo, "merge")}. ${wait}`;
}

function Plan({ operation, isSent }: { operation: Operation; isSent: boolean }) {
    const { state, remaining, warnings } = operation;
    const leaving = state === "planned" ? (remaining ?? []) : [];
    const moving = leaving.filter((replica) => replica.to);
    const waiting = leaving.filter((replica) => !replica.to && replica.waitsFor);
    const dropped = leaving.filter((replica) => !replica.to && !replica.waitsFor);
    return (
        <>
            {!isSent && (
                <Notice tone="plain" title="This was a dry run.">
                    {moving.length > 0 && `${replicasOf(moving)} would move. `}
                    {dropped.length > 0 && `${replicasOf(dropped)} would be dropped without a successor. `}
                    {mergesOf(operation)}
                    Nothing has changed yet.
                </Notice>
            )}
            {waiting.length > 0 && (
                <Notice tone="warning" title="Warning:">
                    {replicasOf(waiting)} cannot move now. The operation would stay open, and the table says what it waits for.
                </Notice>
            )}
            {warnings?.map((warning) => (
                <Notice key={warning} tone="warning" title="Warning:">
                    {sentence(warning)}
                </Notice>
            ))}
            {leaving.length > 0 && <Remaining replicas={leaving} rowsPerPage={6} />}
        </>
    );
}
