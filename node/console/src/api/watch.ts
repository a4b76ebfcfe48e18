import { type Bytes, percentEncoded } from "../logic/bytes";
import { EventParser } from "../logic/events";
import { parseJson, type Revision } from "../logic/json";
import { type Answer, ApiError, asApiError, send, unreachable } from "./http";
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
    for await (const { event, id, changes = [] } of eventsOf(answer)) {
        if (event === "created") watcher.onConnected(answer.headers.get("RaftKv-Cluster") ?? after.cluster);
        if (id) watcher.onChanges(changes, id);
    }
    throw unreachable();
}

/** Throws the error of a `canceled` event, after it has returned the event. */
async function* eventsOf(answer: Answer) {
    const [decoder, parser] = [new TextDecoder(), new EventParser()];
    for await (const chunk of answer.chunks) {
        for (const { event, id, data } of parser.push(decoder.decode(chunk, { stream: true }))) {
            const { events, revision, error } = parseJson<{ events?: Change[]; revision?: Revision; error?: Problem }>(data);
            yield { event, id, revision, changes: events };
            if (error) throw new ApiError(error);
        }
    }
}

/** Replays the key's deletes from `start` until the present. Without `start`, it only learns the newest revision. */
async function replayDeletes(key: Bytes, start: bigint | null, signal: AbortSignal) {
    const answer = await send(`watch?key=${percentEncoded(key)}&only=delete&progress=1${start ? `&revision=${start}` : ""}`, { signal });
    let newest = 0n;
    let deleted: Revision | null = null;
    for await (const { event, id, revision, changes } of eventsOf(answer)) {
        if (event === "created") newest = BigInt(revision ?? 0);
        deleted = changes?.at(-1)?.revision ?? deleted;
        if (id && BigInt(id) >= newest) return { newest, deleted };
    }
    throw unreachable();
}

/**
 * The revision at which the key was last deleted, or null if the history has none. A replay reads all changes of the key's shard, so the
 * search begins with the recent ones.
 */
export async function findLastDelete(key: Bytes, signal: AbortSignal): Promise<Revision | null> {
    const { newest } = await replayDeletes(key, null, signal);
    let oldest = 1n;
    for (let span = 10_000n; ; span *= 100n) {
        const start = newest - span > oldest ? newest - span : oldest;
        try {
            const { deleted } = await replayDeletes(key, start, signal);
            if (deleted || start === oldest) return deleted;
        } catch (thrown) {
            const { code, limit = "0" } = asApiError(thrown).problem;
            if (code !== "revision-compacted" || BigInt(limit) <= start) throw thrown;
            oldest = BigInt(limit);
        }
    }
}
