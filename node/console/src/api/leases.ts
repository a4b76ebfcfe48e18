import { type Bytes, concat, equal, keyOf, percentEncoded, utf8 } from "../logic/bytes";
import { compareRevisions, flatObjects } from "../logic/json";
import { ApiError, json, send, textOf, unless } from "./http";
import { listKeys } from "./keys";
import type { Holder, Lease } from "./types";

const maxLeases = 500;

/** The node would send millions of leases in one answer, so the console reads only its beginning. */
export async function listLeases(signal: AbortSignal) {
    const text = await textOf(await send("leases", { signal }), 200 * maxLeases);
    const leases = flatObjects<Lease>(text);
    return { leases: leases.slice(0, maxLeases), hasMore: leases.length > maxLeases || !text.trimEnd().endsWith("]}") };
}

/** Null if it has ended. */
export const readLease = (id: string, signal: AbortSignal) =>
    unless("lease-not-found", json<Lease>(`leases/${encodeURIComponent(id)}?keys`, { signal }));

export const isLeaseAlive = async (id: string, signal: AbortSignal) =>
    (await unless("lease-not-found", json<Lease>(`leases/${encodeURIComponent(id)}`, { signal }))) !== null;

/** Null if nobody holds the lock. The waiters are the other keys below its name, the oldest first. */
export async function readLock(name: Bytes, signal: AbortSignal) {
    if (name.includes(0) || equal(name, utf8(".")) || equal(name, utf8(".."))) {
        const detail = "list the keys below the name instead: the oldest one holds the lock";
        throw new ApiError({ code: "bad-argument", title: "A browser cannot send this name.", detail, retryable: false });
    }
    const holder = await unless("not-held", json<Holder>(`locks/${percentEncoded(name)}`, { signal }));
    if (!holder) return null;
    const { items, more } = await listKeys({ prefix: concat(name, utf8("/")) }, {}, 1000, signal);
    const waiters = items.filter((item) => !equal(keyOf(item), keyOf(holder))).sort((a, b) => compareRevisions(a.created, b.created));
    return { holder, waiters, hasMore: more };
}
