// How loading, failures and old data look, the same in every view.

import type { ComponentChildren } from "preact";
import type { ApiError } from "../api/http";
import { clock, sentence } from "../logic/format";
import { to } from "../logic/links";
import type { Load } from "../state/useLoad";
import { Empty, Notice } from "./Page";

const detailOf = ({ problem }: ApiError) => (problem.detail ? sentence(problem.detail) : "");

/** `withRefusal` is shown below a refusal, to say what the viewer may do instead. */
export function Loaded<T>(props: { of: Load<T>; children: (data: T) => ComponentChildren; withRefusal?: ComponentChildren }) {
    const { data, error, at = 0 } = props.of;
    if (data !== undefined) {
        return (
            <>
                {error && error.code !== "unreachable" && (
                    <Notice tone="warning" title={`This is as of ${clock(at)}.`}>
                        {error.message} {detailOf(error)} The console keeps trying.
                    </Notice>
                )}
                <div class={error ? "stack old" : "stack"}>{props.children(data)}</div>
            </>
        );
    }
    if (!error) return <output class="loading">Loading…</output>;
    return <Failure error={error} isRetried={error.mayPass} withRefusal={props.withRefusal} />;
}

export function Failure({ error, ...props }: { error: ApiError; isRetried?: boolean; withRefusal?: ComponentChildren }) {
    const isRefusal = error.code === "permission-denied";
    return (
        <div class="failure" role="alert">
            <Empty title={isRefusal ? "You may not see this." : error.message}>
                {detailOf(error)} {props.isRetried && "The console keeps trying."}
            </Empty>
            {isRefusal && props.withRefusal}
        </div>
    );
}

/** `check` tells how to find out what became of a change whose outcome is unknown. */
export function ChangeFailure({ error, check }: { error: ApiError | undefined; check: string }) {
    if (!error) return null;
    if (error.problem.outcome === "unknown") {
        return (
            <Notice tone="warning" title="The outcome is unknown.">
                The change may have been made, or may be made yet. {check}
            </Notice>
        );
    }
    if (error.code === "quota-exceeded") {
        return (
            <Notice tone="problem" title="A quota is full.">
                {detailOf(error)} Nothing has changed. Delete keys under that prefix, or have its quota raised.{" "}
                <a href={to.quotas}>Show the quotas</a>
            </Notice>
        );
    }
    return (
        <Notice tone="problem" title={error.code === "permission-denied" ? "You may not do this." : error.message}>
            {detailOf(error)} Nothing has changed.
        </Notice>
    );
}
