import { EventParser } from "../logic/events";
import { parseJson, type Revision } from "../logic/json";
import { ApiError, send, unreachable } from "./http";
import type { Change, Problem } from "./types";

const progressSeconds = 5;

interface Watcher {
    onConnected: () => void;
    /** Also without changes, when the watch has come further. */
    onChanges: (changes: Change[], upTo: Revision) => void;
}

/**
 * Follows a watch until it fails. It uses fetch, because an EventSource cannot send a token.
 *
 * @param range Such as `prefix=app`, percent-encoded.
 * @param after Without it the watch begins now.
 */
export async function watch(range: string, after: Revision | undefined, signal: AbortSignal, watcher: Watcher): Promise<never> {
    const answer = await send(`watch?${range}&progress=${progressSeconds}`, {
        signal,
        headers: after ? { "Last-Event-ID": after } : {},
        silenceMillis: (2 * progressSeconds + 1) * 1000,
    });
    const [decoder, parser] = [new TextDecoder(), new EventParser()];
    for await (const chunk of answer.chunks) {
        for (const { event, id, data } of parser.push(decoder.decode(chunk, { stream: true }))) {
            const { events, error } = parseJson<{ events?: Change[]; error?: Problem }>(data);
            if (event === "created") watcher.onConnected();
            if (id) watcher.onChanges(events ?? [], id);
            if (error) throw new ApiError(error);
        }
    }
    throw unreachable();
}
