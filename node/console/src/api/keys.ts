import { type Bytes, base64url, concat, head, percentEncoded } from "../logic/bytes";
import { folderPage, type Position } from "../logic/folders";
import { before, type Revision } from "../logic/json";
import { asApiError, json, send, unless } from "./http";
import type { KeyList } from "./types";

/** One version of a key. */
export interface Entry {
    value: Bytes;
    revision: Revision;
    created: Revision;
    version: number;
    shard: number;
    lease: string | null;
    ttlSeconds: number | null;
}

/** The key never goes into the path, because a browser would resolve `..` there. */
const pathOf = (key: Bytes) => `kv?key64=${base64url(key)}`;

/** Null if the key has no value. The value of `known` is not sent again while it is current. */
export async function readKey(
    key: Bytes,
    signal: AbortSignal | undefined,
    at: { revision?: Revision | null; known?: Entry | null } = {},
): Promise<Entry | null> {
    const path = pathOf(key) + (at.revision ? `&revision=${encodeURIComponent(at.revision)}` : "");
    const answer = await unless(
        "key-not-found",
        send(path, { signal, headers: at.known ? { "If-None-Match": `"${at.known.revision}"` } : {} }),
    );
    if (!answer) return null;
    const chunks: Bytes[] = [];
    for await (const chunk of answer.chunks) chunks.push(chunk);
    const header = (name: string) => answer.headers.get(`RaftKv-${name}`);
    return {
        value: answer.status === 304 && at.known ? at.known.value : concat(...chunks),
        revision: header("Revision") ?? "0",
        created: header("Created") ?? "0",
        version: Number(header("Version")),
        shard: Number(header("Shard")),
        lease: header("Lease"),
        ttlSeconds: header("Ttl") ? Number(header("Ttl")) : null,
    };
}

/** A browser repeats a request by itself when a connection breaks. The idempotency key keeps that from looking like a conflict. */
const conditionOf = (read: Entry | null) => ({
    ...(read ? { "If-Match": `"${read.revision}"` } : { "If-None-Match": "*" }),
    "Idempotency-Key": `console-${base64url(crypto.getRandomValues(new Uint8Array(18)))}`,
});

/** Writes only if the key is still as it was read. The key keeps its lease or deadline. */
export async function putKey(key: Bytes, value: Bytes, read: Entry | null) {
    const put = (query: string) => json(pathOf(key) + query, { method: "PUT", body: value, headers: conditionOf(read) });
    if (!read?.lease && !read?.ttlSeconds) return put("");
    try {
        return await put("&keepTtl");
    } catch (thrown) {
        // Release 1.6 does not know the parameter, and later releases refuse it until the upgrade is final.
        if (!["unknown-parameter", "upgrade-unfinished"].includes(asApiError(thrown).code)) throw thrown;
    }
    if (read.lease) return put(`&lease=${read.lease}`);

    // The editor may have been open for long. If the key has changed meanwhile, the condition fails whatever the TTL is.
    const current = await readKey(key, undefined, { known: read });
    return put(`&ttl=${current?.ttlSeconds ?? read.ttlSeconds}`);
}

export const deleteKey = (key: Bytes, read: Entry) => json(pathOf(key), { method: "DELETE", headers: conditionOf(read) });

export function listKeys(prefix: Bytes, from: Position, limit: number, signal: AbortSignal, isScan = false) {
    const resume = (from.start ? `&start=${percentEncoded(from.start)}` : "") + (from.cursor ? `&cursor=${from.cursor}` : "");
    const at = (from.revision ? `&revision=${from.revision}` : "") + (isScan ? "&scan" : "");
    return json<KeyList>(`kv?keysOnly&limit=${limit}&prefix=${percentEncoded(prefix)}${resume}${at}`, { signal });
}

export const listFolder = (prefix: Bytes, from: Position, isScan: boolean, signal: AbortSignal) =>
    folderPage(prefix, from, (position) => listKeys(prefix, position, 200, signal, isScan));

export interface Versions {
    /** The newest first. Each has only the beginning of its value. */
    versions: (Entry & { bytes: number })[];
    /** What is before the last of them. */
    end: "more" | "created" | "compacted";
}

const versionsPerPage = 8;

/** Reads the key at this revision, then just before each version that it finds. */
export async function readVersions(key: Bytes, from: Revision, signal: AbortSignal): Promise<Versions> {
    const versions: Versions["versions"] = [];
    try {
        for (let revision = from; versions.length < versionsPerPage; ) {
            const entry = await readKey(key, signal, { revision });
            if (entry) versions.push({ ...entry, value: head(entry.value, 256), bytes: entry.value.length });
            if (!entry || entry.revision === entry.created) return { versions, end: "created" };
            revision = before(entry.revision);
        }
        return { versions, end: "more" };
    } catch (thrown) {
        if (asApiError(thrown).code === "revision-compacted") return { versions, end: "compacted" };
        throw thrown;
    }
}
