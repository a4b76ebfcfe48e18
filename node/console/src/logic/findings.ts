// Chooses the view that explains a finding.

import type { Finding, Overview } from "../api/types";
import { to } from "./links";

/** Lists the kinds of finding by what explains them. The text of a kind under `node` or `shard` names its nodes or shards. */
export const kindsBySubject = {
    node: [
        "node-silent",
        "node-cut-off",
        "node-frozen",
        "node-late",
        "node-degraded",
        "node-too-small",
        "disk-stalled",
        "disk-full",
        "disk-low",
        "apply-stalled",
        "store-stalled",
        "cut-link",
        "history-forked",
        "clock-differs",
        "certificate",
        "limit-reached",
        "snapshot-space",
    ],
    nodes: ["no-controller", "sequencer-silent", "zone-critical", "mixed-releases", "old-release", "upgrade-held"],
    shard: ["no-leader", "voters-missing", "replica-stopped", "replica-stalled", "replicas-differ", "transaction-stuck"],
    shards: ["few-replicas", "replicas-unconfirmed", "large-only-shard"],
    operations: ["few-controllers"],
    quotas: ["quota-full", "quota-near"],
    backups: ["old-backup", "backup-behind", "backup-missing"],
};

export const isAbout = (subject: keyof typeof kindsBySubject, { kind }: Finding) => kindsBySubject[subject].includes(kind);

/** Returns null if no other view explains the finding, or if that view would only show an error. */
export function viewOf(finding: Finding, { nodes, findings }: Overview, mayMonitor: boolean): { name: string; link: string } | null {
    const hasDetails = mayMonitor && !findings.some(({ kind }) => kind === "no-controller");
    if (isAbout("quotas", finding)) return { name: "the quotas", link: to.quotas };
    if (isAbout("node", finding) && hasDetails) {
        const words = finding.text.replace(/\.$/, "").split(/[ ,:;]/);
        const [node, another] = nodes.filter(({ name }) => words.includes(name));
        if (node && !another) return { name: node.name, link: to.node(node.name) };
    }
    if (isAbout("node", finding) || isAbout("nodes", finding)) return { name: "the nodes", link: to.nodes };
    if (!hasDetails) return null;
    const shard = isAbout("shard", finding) && /\bshard (\d+)/i.exec(finding.text)?.[1];
    if (shard) return { name: `shard ${shard}`, link: to.shard(Number(shard)) };
    if (isAbout("shard", finding) || isAbout("shards", finding)) return { name: "the shards", link: to.shards };
    return isAbout("operations", finding) ? { name: "the operations", link: to.operations } : null;
}

/** The node's advice for a quota is a command that lists the quotas, which the link replaces. */
export const remedyOf = (finding: Finding) => (isAbout("quotas", finding) ? "Delete keys, or raise the quota." : finding.remedy);
