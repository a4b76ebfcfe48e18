// Every view has an address after the #, so that it can be bookmarked, and opened at another node.

import { type Bytes, fromNotation, toNotation } from "./bytes";
import type { KeyRange } from "./folders";
import type { Revision } from "./json";
import type { Scan } from "./usage";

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

const encoded = (bytes: Bytes) => encodeURIComponent(toNotation(bytes)).replaceAll("%2F", "/");

function query(members: Record<string, Bytes | undefined>): string {
    const parameters = Object.entries(members).flatMap(([name, bytes]) => (bytes?.length ? `${name}=${encoded(bytes)}` : []));
    return parameters.length > 0 ? `?${parameters.join("&")}` : "";
}

function scanQuery({ prefix, separator, sort }: Partial<Scan>): string {
    const parameters = [
        prefix?.length && `prefix=${encoded(prefix)}`,
        separator && encoded(separator) !== "/" && `separator=${encoded(separator)}`,
        sort === "keys" && "sort=keys",
    ].filter(Boolean);
    return parameters.length > 0 ? `?${parameters.join("&")}` : "";
}

export const scanOf = (query: URLSearchParams): Scan => ({
    prefix: fromNotation(query.get("prefix") ?? ""),
    separator: fromNotation(query.get("separator") || "/"),
    sort: query.get("sort") === "keys" ? "keys" : "bytes",
});

export const to = {
    overview: "#/",
    shards: "#/shards",
    shard: (id: number) => `#/shards/${id}`,
    nodes: "#/nodes",
    node: (name: string) => `#/nodes/${encodeURIComponent(name)}`,
    operations: "#/operations",
    operation: (id: number) => `#/operations/${id}`,
    keys: (prefix?: Bytes) => `#/keys${query({ prefix })}`,
    range: ({ prefix, start, end }: KeyRange) => `#/keys${query({ prefix, start, end })}`,
    key: (key: Bytes, revision?: Revision) => `#/keys/key${query({ key })}${revision ? `&revision=${revision}` : ""}`,
    newKey: (prefix: Bytes) => `#/keys/new${query({ prefix })}`,
    watch: (prefix?: Bytes) => `#/keys/watch${query({ prefix })}`,
    watchKey: (key: Bytes) => `#/keys/watch${query({ key })}`,
    usage: (scan: Partial<Scan>) => `#/keys/usage${scanQuery(scan)}`,
    quotas: "#/keys/quotas",
    hotKeys: "#/keys/hot",
    leases: "#/keys/leases",
    lease: (id: string) => `#/keys/leases/${encodeURIComponent(id)}`,
    lock: (name?: Bytes) => `#/keys/locks${query({ name })}`,
};

/** The same view at another node. Null unless the node's address is one of the web. */
export const atNode = (clientUrl: string | null, hash: string) =>
    clientUrl && /^https?:\/\//.test(clientUrl) ? `${clientUrl.replace(/\/$/, "")}/ui/${hash}` : null;
