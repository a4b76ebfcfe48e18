// The cluster's states, in the words that the console uses for them.

import type { AdminNode, Finding, Member, Operation, Overview } from "../api/types";
import { plural, size } from "./format";

/** Colour has only these meanings. */
export type Tone = "good" | "warning" | "problem" | "changing" | "plain";

export interface Label {
    text: string;
    tone: Tone;
}

export function verdictOf({ findings, omittedFindings }: Overview): Label {
    if (omittedFindings > 0 && findings.at(-1)?.severity === "problem") return { text: "The cluster has many problems", tone: "problem" };
    const problems = findings.filter((finding) => finding.severity === "problem").length;
    if (problems > 0) return { text: `The cluster has ${problems === 1 ? "a problem" : plural(problems, "problem")}`, tone: "problem" };
    if (findings.length > 0)
        return { text: `The cluster works, with ${plural(findings.length + omittedFindings, "warning")}`, tone: "warning" };
    return { text: "The cluster is healthy", tone: "good" };
}

/** The kinds of finding that stop requests, the worst first. A silent node is among them as their usual cause. */
const outages = ["no-controller", "no-leader", "node-silent", "sequencer-silent", "alarm", "disk-full", "quota-full"];

const rankOf = ({ kind }: Finding) => (outages.includes(kind) ? outages.indexOf(kind) : outages.length);

export const worstFirst = (findings: Finding[]) =>
    findings.toSorted((a, b) => Number(b.severity === "problem") - Number(a.severity === "problem") || rankOf(a) - rankOf(b));

/** Names the controller's replica separately, because a node's count of replicas leaves it out. */
export function replicasOf(replicas: { shard: number }[]): string {
    const ofShards = replicas.filter((replica) => replica.shard !== 0).length;
    if (ofShards === replicas.length) return plural(ofShards, "replica");
    return ofShards === 0 ? "The controller's replica" : `${plural(ofShards, "replica")} and the controller's`;
}

/** `member` is what the asked node hears, and `node` what the controller knows. Either may be missing. */
export function nodeStateOf(member: Member | undefined, node: AdminNode | undefined): Label {
    const membership = membershipOf(node);
    const isSilent = node?.health === "suspect" || member?.answers === false;
    const outage = node?.health === "down" ? "Down" : isSilent ? "Does not answer" : null;
    if (outage === null) return membership ?? { text: "Up", tone: "good" };
    return { text: membership ? `${outage} (${membership.text.toLowerCase()})` : outage, tone: "problem" };
}

/** Null for an ordinary member. */
function membershipOf(node: AdminNode | undefined): Label | null {
    if (node?.state === "removing") return { text: "Being removed", tone: "changing" };
    if (node?.state === "learner") return { text: "Learner", tone: "plain" };
    if (node?.state !== "draining") return null;
    return node.replicas === 0 && !node.isController ? { text: "Drained", tone: "plain" } : { text: "Draining", tone: "changing" };
}

export function titleOf({ kind, node, shard, from, to, child, source, downTo, upTo, note }: Operation): string {
    switch (kind) {
        case "move":
            if (from && to) return `Move shard ${shard} from ${from} to ${to}`;
            return to ? `Copy shard ${shard} to ${to}` : `Drop shard ${shard} from ${from}`;
        case "split":
            return child === null ? `Split shard ${shard}` : `Split shard ${shard} into ${shard} and ${child}`;
        case "split-up":
            return `Split up to ${upTo} shards`;
        case "merge":
            return `Merge shard ${source} into shard ${shard}`;
        case "merge-down":
            return `Merge down to ${downTo} shards`;
        case "transfer":
            return `Let ${to} lead shard ${shard}`;
        case "drain":
            return `Drain ${node}`;
        case "undrain":
            return `Let ${node} take replicas again`;
        case "remove":
            return `Remove ${node}`;
        case "join":
            return `Add ${node}`;
        case "configure":
            return note ? `Set ${note}` : "Change settings";
        default:
            return kind;
    }
}

const reasons: Record<string, string> = {
    operator: "An operator asked for it",
    down: "A node is down",
    damaged: "A replica is damaged",
    drain: "A node is being emptied",
    "too-few-replicas": "The shard has too few replicas",
    "too-many-replicas": "The shard has too many replicas",
    zone: "To spread over more zones",
    balance: "To even out the nodes",
    size: "The shard has grown large",
    load: "The shard is busy",
    "hot-key": "One key is busy",
    "new-disk": "A node has a new disk",
    "merge-down": "An operator asked for fewer shards",
    "split-up": "An operator asked for more shards",
};

export const reasonOf = (operation: Operation) => reasons[operation.reason] ?? operation.reason;

const states: Record<Operation["state"], Label> = {
    planned: { text: "Planned", tone: "plain" },
    running: { text: "Running", tone: "changing" },
    cancelling: { text: "Being cancelled", tone: "changing" },
    done: { text: "Done", tone: "good" },
    undone: { text: "Undone", tone: "plain" },
};

export const stateOf = (operation: Operation) => states[operation.state];

export const isOpen = (operation: Operation) => operation.state === "running" || operation.state === "cancelling";

const afterEmptying = "the node takes replicas again. Those that have moved stay where they are.";

/** What cancelling does, for each kind of operation that can be cancelled. */
export const effectsOfCancel: Record<string, string> = {
    move: "the shard stays where it was. A move that has come too far ends all the same.",
    merge: "both shards stay. A merge that has come too far ends all the same.",
    "merge-down": "its open merges are cancelled, and no others begin. Shards that have merged stay merged.",
    "split-up": "its open splits finish, and no others begin.",
    drain: afterEmptying,
    remove: afterEmptying,
};

export const canCancel = (operation: Operation) => operation.state === "running" && operation.kind in effectsOfCancel;

/** How much a running operation without stages has left to do. */
export function workOf({ remaining, shardCount, downTo, upTo, bytes }: Operation): string {
    if (remaining) return `${replicasOf(remaining)} to go`;
    if (shardCount !== undefined && downTo !== undefined) return `${plural(Math.max(0, shardCount - downTo), "merge")} to go`;
    if (shardCount !== undefined && upTo !== undefined) return `${plural(Math.max(0, upTo - shardCount), "split")} to go`;
    return bytes === undefined ? "Running" : `Copying about ${size(bytes)}`;
}

/** The stages of a move, in their order. */
export const stages = [
    { id: "add-learner", text: "Adding the new replica" },
    { id: "catch-up", text: "Copying the data" },
    { id: "change-voters", text: "Switching over" },
    { id: "finish", text: "Cleaning up" },
];
