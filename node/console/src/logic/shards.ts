import type { Shard } from "../api/types";

export type Measure = "size" | "load";
export type Order = "hash" | Measure | "lag";

export const loadOf = (of: { readsPerSecond: number | null; writesPerSecond: number | null }) =>
    of.readsPerSecond === null && of.writesPerSecond === null ? null : (of.readsPerSecond ?? 0) + (of.writesPerSecond ?? 0);

export const measureOf = (shard: Shard, measure: Measure) => (measure === "size" ? shard.bytes : loadOf(shard)) ?? 0;

const lagOf = (shard: Shard) => Math.max(0, ...shard.replicas.map((replica) => replica.lag ?? 0));

/** The part of all hashes that the shard owns, from 0 to 1. Cuts are multiples of 2^24, so a number holds them exactly. */
export function shareOf({ start, end }: Shard): number {
    if (start === null || end === null) return 0;
    return ((Number.parseInt(end, 16) || 2 ** 64) - Number.parseInt(start, 16)) / 2 ** 64;
}

/** What is wrong with the shard, in a few words; null if nothing is. */
export function troubleOf(shard: Shard): { text: string; tone: "warning" | "problem" } | null {
    const voters = shard.replicas.filter((replica) => replica.role !== "learner");
    const healthy = voters.filter((replica) => replica.isHealthy).length;
    if (2 * healthy <= voters.length) return { text: "No majority", tone: "problem" };
    if (shard.leader === null) return { text: "No leader", tone: "problem" };
    if (healthy < voters.length) return { text: `${healthy} of ${voters.length} voters`, tone: "warning" };
    return shard.replicas.some((replica) => replica.isDiskFull) ? { text: "A disk is full", tone: "warning" } : null;
}

/** The controller, which owns no hashes, comes last. */
export function sorted(shards: Shard[], order: Order): Shard[] {
    const weight = (shard: Shard) => (order === "hash" ? 0 : order === "lag" ? lagOf(shard) : measureOf(shard, order));
    return shards.toSorted((a, b) => weight(b) - weight(a) || ((a.start ?? "z") < (b.start ?? "z") ? -1 : 1));
}

export const nameOf = (shard: Shard) => (shard.start === null ? "Controller" : `Shard ${shard.id}`);

/** Finds shards by their name, number or nodes, in any case. A whole name wins over the beginning of one, so n1 does not find n10. */
export function matching(shards: Shard[], search: string): Shard[] {
    const wanted = search.trim().toLowerCase().replace(/\s+/g, " ");
    if (wanted === "") return shards;
    const namesOf = (shard: Shard) =>
        [nameOf(shard), `shard ${shard.id}`, `${shard.id}`, ...shard.replicas.map(({ node }) => node)].map((name) => name.toLowerCase());
    const whole = shards.filter((shard) => namesOf(shard).includes(wanted));
    return whole.length > 0 ? whole : shards.filter((shard) => namesOf(shard).some((name) => name.startsWith(wanted)));
}

/** One bar of the strip: a shard, or neighbours that are too narrow to be drawn each. */
export interface Bar {
    share: number;
    shards: number;
    /** The largest or busiest of them, which gives the bar its height. A sum would hide one hot shard among its neighbours. */
    peak: Shard;
    tone: "plain" | "changing" | "warning" | "problem";
}

const tones = ["plain", "changing", "warning", "problem"];
const narrowest = 1 / 128;

/** At most 256 bars, because any two neighbours together are wider than `narrowest`. */
export function barsOf(shards: Shard[], measure: Measure): Bar[] {
    const owners = sorted(shards, "hash").filter((shard) => shard.start !== null);
    const bars: Bar[] = [];
    for (const shard of owners) {
        const [share, last] = [shareOf(shard), bars.at(-1)];
        const tone = troubleOf(shard)?.tone ?? (shard.operation === null ? "plain" : "changing");
        if (!last || owners.length <= 1 / narrowest || last.share + share > narrowest) {
            bars.push({ share, shards: 1, peak: shard, tone });
            continue;
        }
        last.share += share;
        last.shards++;
        if (measureOf(shard, measure) > measureOf(last.peak, measure)) last.peak = shard;
        if (tones.indexOf(tone) > tones.indexOf(last.tone)) last.tone = tone;
    }
    return bars;
}
