import { useState } from "preact/hooks";
import { type ApiError, asApiError } from "../api/http";

/** A change that the viewer asks for. It is sent once, and never again by itself. */
export function useChange() {
    const [state, setState] = useState<{ isBusy: boolean; error?: ApiError }>({ isBusy: false });
    async function run(change: () => Promise<unknown>) {
        if (state.isBusy) return;
        setState({ isBusy: true });
        try {
            await change();
            setState({ isBusy: false });
        } catch (thrown) {
            setState({ isBusy: false, error: asApiError(thrown) });
        }
    }
    return { ...state, run };
}
