import { json } from "./http";
import type { AdminNode, HotKey, Operation, Overview, Shard } from "./types";

export const readOverview = (signal: AbortSignal) => json<Overview>("overview", { signal });

export const listNodes = async (signal: AbortSignal) => (await json<{ nodes: AdminNode[] }>("admin/nodes", { signal })).nodes;

export const readNode = (name: string, signal: AbortSignal) => json<AdminNode>(`admin/nodes/${encodeURIComponent(name)}`, { signal });

export const listShards = (signal: AbortSignal) => json<{ shards: Shard[]; advice?: string }>("admin/shards", { signal });

export const readShard = (id: string, signal: AbortSignal) => json<Shard>(`admin/shards/${encodeURIComponent(id)}`, { signal });

export const listOperations = async (which: "all" | "open", signal: AbortSignal) =>
    (await json<{ operations: Operation[] }>(`admin/operations${which === "open" ? "?state=open" : ""}`, { signal })).operations;

export const readOperation = (id: string, signal: AbortSignal) => json<Operation>(`admin/operations/${encodeURIComponent(id)}`, { signal });

export const listHotKeys = async (signal: AbortSignal) => (await json<{ keys: HotKey[] }>("admin/top/keys?limit=25", { signal })).keys;

/** A change of the cluster, which is first sent as a dry run. */
export type ClusterChange = (dryRun: boolean, signal?: AbortSignal) => Promise<Operation>;

const change =
    (path: string, body: object = {}): ClusterChange =>
    (dryRun, signal) =>
        json(`admin/${path}`, { method: "POST", body: JSON.stringify({ ...body, dryRun }), signal });

export const changeNode = (name: string, verb: "drain" | "undrain" | "remove") => change(`nodes/${encodeURIComponent(name)}/${verb}`);

export const mergeShard = (id: string) => change(`shards/${encodeURIComponent(id)}/merge`);

export const mergeDown = (downTo: number) => change("shards/merge", { downTo });

export const cancelOperation = (id: number) => change(`operations/${id}/cancel`);
