// Chooses what the chart of waits shows.

import type { Points } from "../api/types";

/** Explains each reason. They follow the path of a write, and the chart stacks them in this order. */
export const hints = new Map([
    ["step", "Queued for the Raft thread"],
    ["memory", "The node is short of memory"],
    ["admission", "Too many expensive calls at once"],
    ["reopening", "Reopening after a restore or recovery"],
    ["shard-map", "Learning of a split or merge"],
    ["no-leader", "No leader is known or responds"],
    ["link-down", "The connection to a node is down"],
    ["link-full", "The network has a backlog"],
    ["peer-full", "Another node is short of memory"],
    ["transfer", "The shard is changing its leader"],
    ["leader-busy", "The leader has too many writes"],
    ["disk-read", "The data is not in memory"],
    ["quota", "Checking a full quota"],
    ["merge", "A merge is holding writes back"],
    ["locked", "A transaction holds the key"],
    ["revision", "Getting a revision from the sequencer"],
    ["quorum", "A quorum must confirm the leader"],
    ["catch-up", "The replica is catching up for a read"],
    ["persist", "Writing to the leader's disk"],
    ["commit", "Replicating to the followers' disks"],
    ["apply", "Writing to or reading from the store"],
    ["reply", "Sending the response"],
]);

export interface Band {
    name: string;
    hint: string;
    /** A custom property of the style sheet. */
    colour: string;
    points: Points;
    /** The mean of the last `recentSteps`, because a single sample of a light load is mostly noise. */
    recent: number | null;
}

export const recentSteps = 5;
const maxNamed = 5;

/** This many of the named reasons are the largest right now, so that an earlier peak cannot hide a new cause. */
const maxNamedAsRecent = 3;

const sum = (points: Points) => points.reduce<number>((total, point) => total + (point ?? 0), 0);

function bandOf(name: string, hint: string, points: Points): Band {
    const known = points.slice(-recentSteps).filter((point) => point !== null);
    return { name, hint, colour: `--wait-${name}`, points, recent: known.length > 0 ? sum(known) / known.length : null };
}

const byTotal = (a: Band, b: Band) => sum(b.points) - sum(a.points);
const byRecent = (a: Band, b: Band) => (b.recent ?? 0) - (a.recent ?? 0) || byTotal(a, b);

/** Returns the largest reasons and the sum of the others: from the bottom of the stack, and again with the largest first. */
export function bandsOf(waits: Record<string, Points>): { stack: Band[]; legend: Band[] } {
    const known = [...hints].flatMap(([name, hint]) => (waits[name] ? [bandOf(name, hint, waits[name])] : []));
    const named = [...new Set([...known.toSorted(byRecent).slice(0, maxNamedAsRecent), ...known.toSorted(byTotal)])].slice(0, maxNamed);
    const rest = Object.entries(waits).filter(([name]) => !named.some((band) => band.name === name));
    const top = stacked(rest.map(([, points]) => points)).at(-1);
    const other = top ? [bandOf("other", "All other reasons", top)] : [];
    return { stack: [...known.filter((band) => named.includes(band)), ...other], legend: [...named.sort(byRecent), ...other] };
}

/** Returns the upper edge of each series when it lies on those before it. A gap stays a gap. */
export function stacked(series: Points[]): Points[] {
    const edges: Points[] = [];
    for (const points of series) edges.push(points.map((point, i) => (point === null ? null : point + (edges.at(-1)?.[i] ?? 0))));
    return edges;
}
