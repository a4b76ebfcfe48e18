import { useEffect, useMemo, useState } from "preact/hooks";
import { type ApiError, asApiError } from "../api/http";
import type { KeyTotals } from "../api/types";
import { measure } from "../api/usage";
import { to } from "../logic/links";
import { type Part, type Scan, treeOf } from "../logic/usage";

export interface Measured {
    tree: Part;
    isHistoryExact: boolean;
    at: number;
}

/** A scan that has been stopped has none of these members. */
interface ScanState {
    progress?: KeyTotals;
    result?: Measured;
    error?: ApiError;
}

/**
 * Runs a scan once. Unlike `useLoad`, it never repeats one by itself, not even after an error or when the tab is shown again.
 * Results are kept while the view is open, so going back to a folder costs nothing.
 */
export function useScan(scan: Scan): ScanState & { stop: () => void; restart: () => void } {
    const name = to.usage(scan);
    const results = useMemo(() => new Map<string, Measured>(), []);
    const [restarts, setRestarts] = useState(0);
    const abort = useMemo(() => new AbortController(), [name, restarts]);
    const [latest, setLatest] = useState<ScanState & { abort?: AbortController }>({});

    useEffect(() => {
        if (results.has(name)) return;
        const update = (state: ScanState) => abort.signal.aborted || setLatest({ ...state, abort });
        measure(scan, abort.signal, (progress) => update({ progress }))
            .then((usage) => {
                const result = { tree: treeOf(usage, scan), isHistoryExact: usage.isHistoryExact, at: Date.now() };
                results.set(name, result);
                update({ result });
            })
            .catch((thrown) => update({ error: asApiError(thrown) }));
        return () => abort.abort();
    }, [abort]);

    const first = results.has(name) ? { result: results.get(name) } : { progress: { keys: 0, bytes: 0 } };
    return {
        ...(latest.abort === abort ? latest : first),
        stop() {
            abort.abort();
            setLatest({ abort });
        },
        restart() {
            results.delete(name);
            setRestarts(restarts + 1);
        },
    };
}
