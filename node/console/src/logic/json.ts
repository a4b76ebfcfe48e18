/** A decimal number of up to 64 bits. A restored cluster may count beyond 2^53, where JavaScript's numbers skip values. */
export type Revision = string;

// This cannot match inside a string, because a quote in a string has a backslash before it.
const revisionMember = /([{,]\s*"(?:revision|created|token|resumeAt|limit)":\s*)(\d+)/g;

/** Parses an answer of the API. Members that hold a revision become strings. */
export const parseJson = <T>(text: string): T => JSON.parse(text.replace(revisionMember, '$1"$2"'));

export const before = (revision: Revision): Revision => String(BigInt(revision) - 1n);

export const compareRevisions = (a: Revision, b: Revision) => Number(BigInt(a) - BigInt(b));

const flatObject = /(?<=[[,]\s*)\{(?=\s*")(?:"(?:[^"\\]|\\.)*"|[^{}[\]"])*\}/g;

/** The complete objects in the beginning of a JSON text that was cut off. They must have no nested objects. */
export const flatObjects = <T>(text: string): T[] => (text.match(flatObject) ?? []).map((object) => parseJson<T>(object));
