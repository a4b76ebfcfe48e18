import type { Quota } from "../api/types";
import type { Label, Tone } from "./words";

/** Returns the used part of a limit, or 0 if there is no limit or the use is hidden. A limit of 0 is always reached. */
export const usedPart = (used?: number | null, limit?: number | null) => (used == null || limit == null ? 0 : limit > 0 ? used / limit : 1);

export const fillOf = (quota: Quota) => Math.max(usedPart(quota.bytes, quota.maxBytes), usedPart(quota.keys, quota.maxKeys));

/** The node judges a quota as a whole. This judges one of its two limits by the same thresholds. */
export const toneOf = (part: number): Tone => (part >= 1 ? "problem" : part >= 0.8 ? "warning" : "plain");

export function quotaStateOf({ state, isCounting }: Quota): Label {
    if (state === "full") return { text: "Full", tone: "problem" };
    if (state === "near") return { text: "Nearly full", tone: "warning" };
    return isCounting ? { text: "Counting", tone: "changing" } : { text: "OK", tone: "good" };
}

const states = ["ok", "near", "full"];

/** The state comes first, because it is known even where the use is hidden. */
export const fullestFirst = (a: Quota, b: Quota) => states.indexOf(b.state) - states.indexOf(a.state) || fillOf(b) - fillOf(a);
