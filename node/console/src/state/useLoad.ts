import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, asApiError } from "../api/http";
import { isVisible } from "./page";
import { session } from "./session";
import { useStore } from "./store";

export interface Load<T> {
    /** The last answer. It stays through errors that may pass. */
    data?: T;
    /** When `data` arrived. */
    at?: number;
    /** Of the last attempt. */
    error?: ApiError;
    reload: () => void;
}

const retryMillis = 2000;

/** Whether the page may ask the node anything. */
export function useIsActive(): boolean {
    const [visible, { mustSignIn }] = [useStore(isVisible), useStore(session)];
    return visible && !mustSignIn;
}

/**
 * Loads something, and again after `everyMillis` if that is given. One request is under way at most, and none while the tab is hidden.
 * A refusal is not repeated, because each one is a line in the audit log.
 *
 * @param name Says what is loaded. When it changes, the old data goes.
 */
export function useLoad<T>(
    name: string,
    load: (signal: AbortSignal, previous?: T) => Promise<T>,
    everyMillis?: number | ((data: T) => number),
): Load<T> {
    const [state, setState] = useState<Omit<Load<T>, "reload"> & { name: string }>({ name });
    const [reloads, setReloads] = useState(0);
    const isActive = useIsActive();
    const current = state.name === name ? state : { name };
    const latest = useRef({ load, everyMillis, current });
    latest.current = { load, everyMillis, current };

    useEffect(() => {
        if (!isActive) return;
        const abort = new AbortController();
        let timer: number | undefined;
        async function run() {
            const { load, everyMillis, current } = latest.current;
            const began = Date.now();
            const result = await load(abort.signal, current.data).then(
                (data) => ({ data }),
                (thrown) => ({ error: asApiError(thrown) }),
            );
            if (abort.signal.aborted) return;
            if ("error" in result) {
                setState(result.error.mayPass ? { ...current, error: result.error } : { name, error: result.error });
                if (result.error.mayPass) timer = window.setTimeout(run, retryMillis);
                return;
            }
            setState({ name, data: result.data, at: Date.now() });
            const pause = typeof everyMillis === "function" ? everyMillis(result.data) : everyMillis;
            // A slow node is asked less often.
            if (pause !== undefined) timer = window.setTimeout(run, Math.max(pause, Date.now() - began));
        }
        run();
        return () => {
            abort.abort();
            clearTimeout(timer);
        };
    }, [name, reloads, isActive]);

    return { ...current, reload: () => setReloads((count) => count + 1) };
}
