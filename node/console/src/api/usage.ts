import { percentEncoded } from "../logic/bytes";
import { parseJson } from "../logic/json";
import type { Scan } from "../logic/usage";
import { ApiError, json, send, unreachable } from "./http";
import type { KeyTotals, Problem, Quota, Usage } from "./types";

const maxFolders = 200;

/** A page of a scan may take 5 s, and a busy cluster then pauses for up to seven times as long. */
const silenceMillis = 60_000;

/** Scans all keys under a prefix, and adds them up in two levels of folders. */
export async function measure(scan: Scan, signal: AbortSignal, onProgress: (counted: KeyTotals) => void): Promise<Usage> {
    const range = `prefix=${percentEncoded(scan.prefix)}&separator=${percentEncoded(scan.separator)}`;
    const answer = await send(`usage?${range}&depth=2&limit=${maxFolders}&sort=${scan.sort}`, {
        signal,
        headers: { Accept: "application/x-ndjson" },
        silenceMillis,
    });
    const decoder = new TextDecoder();
    let unfinished = "";
    for await (const chunk of answer.chunks) {
        const lines = (unfinished + decoder.decode(chunk, { stream: true })).split("\n");
        unfinished = lines.pop() ?? "";
        for (const line of lines) {
            const { progress, usage, error } = parseJson<{ progress?: KeyTotals; usage?: Usage; error?: Problem }>(line);
            if (error) throw new ApiError(error);
            if (usage) return usage;
            if (progress) onProgress(progress);
        }
    }
    throw unreachable();
}

export const listQuotas = async (signal: AbortSignal) => (await json<{ quotas: Quota[] }>("quotas", { signal })).quotas;
