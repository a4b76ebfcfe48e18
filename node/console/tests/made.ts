// Answers of a cluster that is too large to start.

import type { AdminNode, Shard } from "../src/api/types";

const hashAt = (index: number, shards: number) =>
    (((BigInt(index % shards) << 40n) / BigInt(shards)) << 24n).toString(16).padStart(16, "0");

export const madeShards = (shards: number, nodes: number): Shard[] =>
    Array.from({ length: shards }, (_, i) => {
        const names = [0, 1, 2].map((replica) => `n${((i * 7 + replica * 34) % nodes) + 1}`);
        return {
            id: i + 1,
            start: hashAt(i, shards),
            end: hashAt(i + 1, shards),
            leader: names[0] ?? null,
            bytes: 2e8 + ((i * 7919) % 1009) * 2e5 * (2 + Math.sin(i / 700)),
            readsPerSecond: (i * 31) % 400,
            writesPerSecond: (i * 17) % 90,
            operation: null,
            replicas: names.map((node, id) => ({
                node,
                replicaId: `${id + 1}`,
                role: "voter",
                isHealthy: true,
                lag: 0,
                isDiskFull: false,
            })),
        };
    });

export const madeNodes = (nodes: number): AdminNode[] =>
    Array.from({ length: nodes }, (_, i) => ({
        name: `n${i + 1}`,
        state: "active",
        health: "up",
        zone: `zone-${"abc"[i % 3]}`,
        peerAddress: `n${i + 1}:2380`,
        clientUrl: null,
        capacityBytes: 2 ** 39,
        roomBytes: 2 ** 38 + ((i * 37) % 100) * 2 ** 30,
        isController: i < 5,
        replicas: 300,
        leaders: 100,
        lag: 0,
        bytes: 2 ** 37,
        readsPerSecond: 20_000,
        writesPerSecond: 4500,
    }));
