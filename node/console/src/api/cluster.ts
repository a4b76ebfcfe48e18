import { json } from "./http";
import type { AdminNode, HotKey, Operation, Overview, Shard } from "./types";

export const readOverview = (signal: AbortSignal) => json<Overview>("overview", { signal });

export const listNodes = async (signal: AbortSignal) => (await json<{ nodes: AdminNode[] }>("admin/nodes", { signal })).nodes;

export const readNode = (name: string, signal: AbortSignal) => json<AdminNode>(`admin/nodes/${encodeURIComponent(name)}`, { signal });

export const listShards = (signal: AbortSignal) => json<{ shards: Shard[]; advice?: string }>("admin/shards", { signal });

export const readShard = (id: string, signal: AbortSignal) => json<Shard>(`admin/shards/${encodeURIComponent(id)}`, { signal });

/** The names of the nodes whose removal this page has seen running, by operation. A removed node cannot report its removal. */
const removals = new Map<number, string | null>();

function noted(operation: Operation): Operation {
    if (operation.kind === "remove" && operation.state === "running") removals.set(operation.id, operation.node);
    else if (operation.state !== "done") removals.delete(operation.id);
    return operation;
}

export const hasSeenRemovalOf = (node: string) => [...removals.values()].includes(node);

export const listOperations = async (which: "all" | "open", signal: AbortSignal) =>
    (await json<{ operations: Operation[] }>(`admin/operations${which === "open" ? "?state=open" : ""}`, { signal })).operations.map(noted);

export const readOperation = (id: string, signal: AbortSignal) =>
    json<Operation>(`admin/operations/${encodeURIComponent(id)}`, { signal }).then(noted);

export const listHotKeys = async (signal: AbortSignal) => (await json<{ keys: HotKey[] }>("admin/top/keys?limit=25", { signal })).keys;

/** A change of the cluster, which is first sent as a dry run. */
export type ClusterChange = (dryRun: boolean, signal?: AbortSignal) => Promise<Operation>;

const change =
    (path: string, body: object = {}): ClusterChange =>
    async (dryRun, signal) => {
        const operation = await json<Operation>(`admin/${path}`, { method: "POST", body: JSON.stringify({ ...body, dryRun }), signal });
        return dryRun ? operation : noted(operation);
    };

export const changeNode = (name: string, verb: "drain" | "undrain" | "remove") => change(`nodes/${encodeURIComponent(name)}/${verb}`);

export const mergeShard = (id: string) => change(`shards/${encodeURIComponent(id)}/merge`);

export const mergeDown = (downTo: number) => change("shards/merge", { downTo });

export const cancelOperation = (id: number) => change(`operations/${id}/cancel`);
