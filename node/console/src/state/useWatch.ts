import { useEffect, useMemo, useState } from "preact/hooks";
import { type ApiError, asApiError } from "../api/http";
import { type Position, watch } from "../api/watch";
import { ChangeLog, type ShownChange } from "../logic/events";
import { useIsActive } from "./useLoad";

interface Watched {
    changes: ShownChange[];
    total: number;
    isConnected: boolean;
    /** The history had given up changes by the time that the watch resumed, or the cluster was replaced. */
    hasGap: boolean;
    error?: ApiError;
}

const drawMillis = 250;
const retryMillis = 2000;

/** Follows a watch, and draws a few times a second however many changes come. After a pause or a break it resumes where it was. */
export function useWatch(range: string, isPaused: boolean): Watched {
    const [state, setState] = useState<Watched>({ changes: [], total: 0, isConnected: false, hasGap: false });
    const progress = useMemo((): Position & { log: ChangeLog } => ({ log: new ChangeLog() }), []);
    const isActive = useIsActive() && !isPaused;

    useEffect(() => {
        if (!isActive) return;
        const abort = new AbortController();
        const update = (change: Partial<Watched>) => setState((state) => ({ ...state, ...change }));
        const draw = () => {
            const [changes, total] = [progress.log.newest(), progress.log.total];
            setState((state) => (state.total === total ? state : { ...state, changes, total }));
        };
        let retry: number | undefined;
        async function follow() {
            const error = await watch(range, progress, abort.signal, {
                onConnected: (cluster) => {
                    progress.cluster = cluster;
                    update({ isConnected: true, error: undefined });
                },
                onChanges: (changes, upTo) => {
                    progress.log.add(changes);
                    progress.last = upTo;
                },
            }).catch(asApiError);
            if (abort.signal.aborted) return;
            const hasGap = error.code === "revision-compacted" || error.code === "cluster-replaced";
            if (hasGap) progress.last = undefined;
            update(hasGap ? { isConnected: false, hasGap } : { isConnected: false, error });
            if (hasGap || error.mayPass) retry = window.setTimeout(follow, retryMillis);
        }
        follow();
        const drawing = setInterval(draw, drawMillis);
        return () => {
            abort.abort();
            clearTimeout(retry);
            clearInterval(drawing);
            draw();
            update({ isConnected: false });
        };
    }, [range, isActive, progress]);

    return state;
}
