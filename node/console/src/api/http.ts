// Every request of the console goes through here: to the node that served the page, with the viewer's token.

import type { Bytes } from "../logic/bytes";
import { parseJson } from "../logic/json";
import { onUnauthenticated, session } from "../state/session";
import type { Problem } from "./types";

export class ApiError extends Error {
    readonly code: string;

    constructor(readonly problem: Problem) {
        super(problem.title);
        this.code = problem.code;
    }

    /** Whether to ask again later. A missing credential passes when the viewer signs in. */
    get mayPass() {
        return this.problem.retryable || this.code === "unauthenticated" || this.code === "internal";
    }
}

/** No node has answered, so a change may have been applied or not. */
export const unreachable = () =>
    new ApiError({ code: "unreachable", title: "The node does not answer.", outcome: "unknown", retryable: true });

export const asApiError = (thrown: unknown) =>
    thrown instanceof ApiError
        ? thrown
        : new ApiError({
              code: "internal",
              title: "The answer could not be read.",
              detail: `${thrown}`,
              outcome: "unknown",
              retryable: false,
          });

/** The node answers within its own deadline of 5 s. One that is silent for longer hangs, or is cut off. */
const patienceMillis = 8000;

interface Request {
    method?: string;
    headers?: Record<string, string>;
    body?: Bytes | string;
    signal?: AbortSignal;
    /** In place of the session's. */
    token?: string | null;
    /** How long the node may be silent, before the answer and within it. */
    silenceMillis?: number;
}

export interface Answer {
    status: number;
    headers: Headers;
    /** Leaving the loop early closes the connection. */
    chunks: AsyncIterable<Bytes>;
}

/** Throws `ApiError` for every status but 2xx and 304. `path` is what follows `/v1/`, percent-encoded. */
export async function send(path: string, request: Request = {}): Promise<Answer> {
    const token = request.token === undefined ? session.value.token : request.token;
    const silence = new AbortController();
    async function heard<T>(step: Promise<T>): Promise<T> {
        const timer = setTimeout(() => silence.abort(), request.silenceMillis ?? patienceMillis);
        try {
            return await step;
        } catch {
            throw unreachable();
        } finally {
            clearTimeout(timer);
        }
    }

    const response = await heard(
        fetch(`../v1/${path}`, {
            method: request.method,
            body: request.body,
            headers: { ...request.headers, ...(token ? { Authorization: `Bearer ${token}` } : {}) },
            signal: AbortSignal.any(request.signal ? [request.signal, silence.signal] : [silence.signal]),
            cache: "no-store",
        }),
    );
    async function* chunks() {
        const reader = response.body?.getReader();
        if (!reader) return;
        try {
            for (let read = await heard(reader.read()); !read.done; read = await heard(reader.read())) yield read.value;
        } finally {
            reader.cancel().catch(() => {}); // It fails only if the stream has failed already.
        }
    }

    const answer = { status: response.status, headers: response.headers, chunks: chunks() };
    if (response.ok || response.status === 304) return answer;
    if (response.status === 401 && request.token === undefined) onUnauthenticated(token);
    // Any other kind of error comes from a proxy that has not reached the node.
    if (!response.headers.get("Content-Type")?.includes("problem+json")) throw unreachable();
    const problem = parseJson<Problem>(await textOf(answer));
    throw new ApiError(request.method ? problem : ofRead(problem));
}

/** Reads and writes share their errors, but only a write could have appended anything. */
function ofRead(problem: Problem): Problem {
    const clause = "; nothing was appended";
    return { ...problem, title: problem.title.replace(clause, ""), detail: problem.detail?.replace(clause, "") };
}

/** Stops reading once it has `maxChars`. */
export async function textOf(answer: Answer, maxChars = Number.POSITIVE_INFINITY): Promise<string> {
    const decoder = new TextDecoder();
    let text = "";
    for await (const chunk of answer.chunks) {
        text += decoder.decode(chunk, { stream: true });
        if (text.length >= maxChars) return text.slice(0, maxChars);
    }
    return text;
}

export const json = async <T>(path: string, request: Request) => parseJson<T>(await textOf(await send(path, request)));

/** Null in place of the error with this code. */
export const unless = <T>(code: string, answer: Promise<T>): Promise<T | null> =>
    answer.catch((thrown) => (thrown instanceof ApiError && thrown.code === code ? null : Promise.reject(thrown)));
