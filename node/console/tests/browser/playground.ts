import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

const program = (name: string) => join(process.env.RAFTKV_BIN ?? "", name);
const portStep = 10;

const isFree = (port: number) =>
    new Promise<boolean>((resolve) => {
        const server = createServer().on("error", () => resolve(false));
        server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
    });

/** Below the ports that the system hands out, so that no connection takes one while its node is down. */
async function freePorts(nodes: number): Promise<number> {
    for (let first = 21100; first < 22000; first += 100) {
        const ports = Array.from({ length: 2 * nodes }, (_, i) => first + portStep * (i >> 1) + (i & 1));
        if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first;
    }
    throw new Error("no free ports between 21100 and 22000");
}

/** Real nodes, started by shardctl playground. They are numbered from 1. */
export class Playground {
    /** Sent with each call of the test itself. */
    authorization: Record<string, string> = {};
    private readonly directory = mkdtempSync(join(tmpdir(), "raftkv-console-"));
    private readonly processes: ChildProcess[] = [];
    private firstPort = 0;

    constructor(
        private readonly nodes: number,
        private readonly shards: number,
    ) {}

    async start() {
        this.firstPort = await freePorts(this.nodes);
        const options = { nodes: this.nodes, shards: this.shards, "client-port": this.firstPort, "data-dir": this.directory };
        const child = spawn(program("shardctl"), [
            "playground",
            ...Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]),
        ]);
        this.processes.push(child);
        let output = "";
        await new Promise((resolve, reject) => {
            child.on("error", reject).on("exit", () => reject(new Error(`the playground has ended: ${output}`)));
            for (const stream of [child.stdout, child.stderr]) {
                stream.on("data", (text) => {
                    output += text;
                    if (output.includes("Ctrl-C")) resolve(null);
                });
            }
        });
    }

    async stop() {
        for (const child of this.processes.reverse()) if (child.kill("SIGTERM")) await once(child, "exit");
        rmSync(this.directory, { recursive: true });
    }

    url = (node = 1) => `http://${this.address(node)}`;

    private address = (node: number, offset = 0) => `127.0.0.1:${this.firstPort + portStep * (node - 1) + offset}`;

    kill(node: number) {
        process.kill(Number(readFileSync(join(this.directory, `n${node}`, "node.pid"), "utf8")), "SIGKILL");
    }

    restart(node: number) {
        const listens = ["--listen-client", this.address(node), "--listen-peer", this.address(node, 1)];
        const options = ["--name", `n${node}`, "--data-dir", join(this.directory, `n${node}`), ...listens];
        this.processes.push(spawn(program("raftkv-node"), options, { stdio: "ignore" }));
    }

    shardctl = (...words: string[]) => promisify(execFile)(program("shardctl"), ["--endpoints", this.address(1), ...words]);

    /** A call that must succeed. A plain object is sent as JSON. */
    async call(method: string, path: string, body?: object | string): Promise<Response> {
        const sent = typeof body === "string" || body instanceof Uint8Array ? (body as BodyInit) : JSON.stringify(body);
        const response = await fetch(`${this.url()}/v1/${path}`, { method, body: sent, headers: this.authorization });
        if (!response.ok) assert.fail(`${method} ${path}: ${await response.text()}`);
        return response;
    }

    json = async (method: string, path: string, body?: object | string) => (await this.call(method, path, body)).json();

    put = (key: string | Uint8Array, value: string | Uint8Array, query = "") => this.json("PUT", pathOf(key) + query, value);

    get = async (key: string | Uint8Array) => Buffer.from(await (await this.call("GET", pathOf(key))).arrayBuffer());

    /** Returns the id of a new lease, which outlasts a test. */
    grant = async (): Promise<string> => (await this.json("POST", "leases", { ttl: 600 })).id;

    /** In batches of 1,000. */
    async putMany(keys: string[]) {
        for (let i = 0; i < keys.length; i += 1000) {
            const { results } = await this.json("POST", "batch", {
                operations: keys.slice(i, i + 1000).map((key) => ({ op: "put", key, value: "v" })),
            });
            assert.ok(results.every((result: { status: number }) => result.status === 200));
        }
    }
}

const pathOf = (key: string | Uint8Array) => `kv?key64=${Buffer.from(key).toString("base64url")}`;
