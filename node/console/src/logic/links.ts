// Every view has an address after the #, so that it can be bookmarked, and opened at another node.

import { type Bytes, toNotation } from "./bytes";
import type { Revision } from "./json";

export interface Route {
    path: string[];
    query: URLSearchParams;
}

export function parseRoute(hash: string): Route {
    const [, path = "", query = ""] = /^#?([^?]*)\??(.*)$/s.exec(hash) ?? [];
    return { path: path.split("/").filter(Boolean).map(decoded), query: new URLSearchParams(query) };
}

function decoded(segment: string): string {
    try {
        return decodeURIComponent(segment);
    } catch {
        return segment;
    }
}

const query = (name: string, bytes?: Bytes) =>
    bytes?.length ? `?${name}=${encodeURIComponent(toNotation(bytes)).replaceAll("%2F", "/")}` : "";

export const to = {
    overview: "#/",
    shards: "#/shards",
    shard: (id: number) => `#/shards/${id}`,
    nodes: "#/nodes",
    node: (name: string) => `#/nodes/${encodeURIComponent(name)}`,
    operations: "#/operations",
    operation: (id: number) => `#/operations/${id}`,
    keys: (prefix?: Bytes) => `#/keys${query("prefix", prefix)}`,
    key: (key: Bytes, revision?: Revision) => `#/keys/key${query("key", key)}${revision ? `&revision=${revision}` : ""}`,
    newKey: (prefix: Bytes) => `#/keys/new${query("prefix", prefix)}`,
    watch: (prefix?: Bytes) => `#/keys/watch${query("prefix", prefix)}`,
    watchKey: (key: Bytes) => `#/keys/watch${query("key", key)}`,
    hotKeys: "#/keys/hot",
    leases: "#/keys/leases",
    lease: (id: string) => `#/keys/leases/${encodeURIComponent(id)}`,
    lock: (name?: Bytes) => `#/keys/locks${query("name", name)}`,
};

/** The same view at another node. Null unless the node's address is one of the web. */
export const atNode = (clientUrl: string | null, hash: string) =>
    clientUrl && /^https?:\/\//.test(clientUrl) ? `${clientUrl.replace(/\/$/, "")}/ui/${hash}` : null;
