// The members of the API's answers that the console reads: see docs/generated/openapi.json. Null is unknown.

import type { Revision } from "../logic/json";

export interface Problem {
    title: string;
    detail?: string;
    code: string;
    outcome?: "not-applied" | "unknown";
    retryable: boolean;
    /** For `revision-compacted`, this is the oldest revision that is kept. */
    limit?: Revision;
}

export interface Viewer {
    authEnabled: boolean;
    user: string | null;
    credential: string;
    roles: string[];
}

export interface KeyMembers {
    key?: string | null;
    keyBase64?: string | null;
}

export interface Right extends KeyMembers {
    access: "read" | "write" | "readwrite";
    prefix?: string;
    prefixBase64?: string;
    end?: string;
    endBase64?: string;
}

export interface Finding {
    kind: string;
    severity: "problem" | "warning";
    text: string;
    remedy: string | null;
    page: string | null;
}

/** A node as the asked node hears it. */
export interface Member {
    name: string;
    answers: boolean;
    clientUrl: string | null;
    release: string | null;
    uptimeMillis: number | null;
    residentBytes: number | null;
    certificates: { port: "clients" | "peers"; expires: string }[] | null;
    memory?: { name: string; plannedBytes: number; usedBytes: number | null; peakBytes: number | null }[];
    syncMillis?: number | null;
}

export type Points = (number | null)[];

export interface History extends Record<"reads" | "writes" | "failures" | "p50Millis" | "p99Millis" | "bytes", Points> {
    stepMillis: number;
    endsAt: string;
    /** Seconds waited per second, by reason. */
    waits: Record<string, Points>;
    readP50Millis: Points;
    readP99Millis: Points;
    writeP50Millis: Points;
    writeP99Millis: Points;
}

export interface BackupDestination {
    name: string;
    ageMillis: number;
    isRestorable: boolean;
    isBehind: boolean;
    gaps: number;
    lastGapAfter: string | null;
}

export interface Overview {
    node: string;
    clusterId: string;
    /** Problems come first. */
    findings: Finding[];
    omittedFindings: number;
    faultTolerance: { text: string } | null;
    nodes: Member[];
    backup: { ageMillis: number } | null;
    backups: BackupDestination[];
    history: History;
}

interface Served {
    bytes: number | null;
    readsPerSecond: number | null;
    writesPerSecond: number | null;
    /** Only in the answer about one node or shard. */
    why?: string[];
}

/** A node as the controller knows it. */
export interface AdminNode extends Served {
    name: string;
    state: "active" | "draining" | "removing" | "learner";
    health: "up" | "suspect" | "down";
    zone: string | null;
    peerAddress: string;
    clientUrl: string | null;
    capacityBytes: number | null;
    roomBytes: number | null;
    isController: boolean;
    replicas: number;
    leaders: number;
    lag: number | null;
}

export interface Replica {
    node: string;
    replicaId: string;
    role: string;
    isHealthy: boolean;
    lag: number | null;
    isDiskFull: boolean;
}

export interface Shard extends Served {
    id: number;
    start: string | null;
    end: string | null;
    leader: string | null;
    operation: number | null;
    replicas: Replica[];
}

export interface Operation {
    id: number;
    kind: string;
    state: "planned" | "running" | "cancelling" | "done" | "undone";
    reason: string;
    node: string | null;
    shard: number | null;
    from: string | null;
    to: string | null;
    child: number | null;
    source?: number;
    bytes?: number;
    oldestRevision?: number;
    downTo?: number;
    upTo?: number;
    shardCount?: number;
    note: string | null;
    warnings?: string[];
    startedAt: string;
    endedAt: string | null;
    stage: string | null;
    waitsFor: string | null;
    remaining: { shard: number; to: string | null; waitsFor: string | null }[] | null;
}

export interface HotKey extends KeyMembers {
    hash: string;
    shard: number;
    readsPerSecond: number;
    writesPerSecond: number;
    percentOfShard: number;
}

export interface ListedKey extends KeyMembers {
    shard: number;
    revision: Revision;
    created: Revision;
    version: number;
    ttl?: number;
}

export interface KeyList {
    items: ListedKey[];
    more: boolean;
    cursor?: string;
    /** Absent if the list is no snapshot. */
    revision?: Revision;
}

export interface Change extends KeyMembers {
    op: "put" | "delete";
    revision: Revision;
    value?: string;
    valueBase64?: string;
}

export interface Lease {
    id: string;
    ttl: number;
    remainingMillis: number;
    owner?: string;
    ownerId?: number;
    keys?: KeyMembers[];
}

export interface Holder extends KeyMembers {
    value?: string;
    valueBase64?: string;
    lease?: string;
    token: Revision;
    waiting: number;
}

export interface PrefixMembers {
    prefix?: string | null;
    prefixBase64?: string | null;
}

export interface KeyTotals {
    keys: number;
    bytes: number;
}

export interface FolderTotals extends KeyTotals {
    historyBytes: number;
}

export interface Folder extends PrefixMembers, FolderTotals {
    depth: number;
    isExact: boolean;
    rest?: (FolderTotals & { folders: number }) | null;
}

export interface Usage {
    /** The prefix itself comes first. Each folder is followed by its subfolders, the largest first. */
    folders: [Folder, ...Folder[]];
    isHistoryExact: boolean;
}

export interface Quota extends PrefixMembers {
    maxBytes?: number | null;
    maxKeys?: number | null;
    state: "ok" | "near" | "full";
    /** This and `keys` are null unless the viewer may read the prefix. */
    bytes?: number | null;
    keys?: number | null;
    isCounting: boolean;
}
