import { EventParser } from "../logic/events";
import { parseJson, type Revision } from "../logic/json";
import { ApiError, send, unreachable } from "./http";
import type { Change, Problem } from "./types";

const progressSeconds = 5;

export interface Position {
    last?: Revision;
    cluster?: string;
}

interface Watcher {
    /** Receives the identity of the cluster, with which the watch resumes. */
    onConnected: (cluster: string | undefined) => void;
    /** Also without changes, when the watch has come further. */
    onChanges: (changes: Change[], upTo: Revision) => void;
}

/**
 * Follows a watch until it fails. It uses fetch, because an EventSource cannot send a token.
 *
 * @param range Such as `prefix=app`, percent-encoded.
 * @param after Without a revision the watch begins now. With a cluster it fails in any other one.
 */
export async function watch(range: string, after: Position, signal: AbortSignal, watcher: Watcher): Promise<never> {
    const answer = await send(`watch?${range}&progress=${progressSeconds}`, {
        signal,
        headers: after.last ? { "Last-Event-ID": after.last, "RaftKv-Cluster": after.cluster ?? "" } : {},
        silenceMillis: (2 * progressSeconds + 1) * 1000,
    });
    const [decoder, parser] = [new TextDecoder(), new EventParser()];
    for await (const chunk of answer.chunks) {
        for (const { event, id, data } of parser.push(decoder.decode(chunk, { stream: true }))) {
            const { events, error } = parseJson<{ events?: Change[]; error?: Problem }>(data);
            if (event === "created") watcher.onConnected(answer.headers.get("RaftKv-Cluster") ?? after.cluster);
            if (id) watcher.onChanges(events ?? [], id);
            if (error) throw new ApiError(error);
        }
    }
    throw unreachable();
}
