// A value while it is edited. A text area turns every line ending into a line feed, so a draft remembers how to store its text.

import { type Bytes, concat, fromNotation, plainText, toNotation, utf8 } from "./bytes";

export interface Draft {
    text: string;
    /** Plain text with this line ending, or the notation of `toNotation`. */
    format: "lf" | "crlf" | "escapes";
}

/** Escapes are the last resort: for bytes that are not UTF-8, control characters, and mixed line endings. */
export function draftOf(bytes: Bytes): Draft {
    const text = plainText(bytes);
    if (text !== null && !text.includes("\r")) return { text, format: "lf" };
    if (text !== null && !/\r(?!\n)|(?<!\r)\n/.test(text)) return { text: text.replaceAll("\r\n", "\n"), format: "crlf" };
    return { text: toNotation(bytes, true), format: "escapes" };
}

export function bytesOf({ text, format }: Draft): Bytes {
    if (format === "escapes") return fromNotation(text);
    return utf8(format === "crlf" ? text.replaceAll("\n", "\r\n") : text);
}

/**
 * Returns the draft with the pasted text in place of the selection, if the text's carriage returns decide the draft's format. Returns
 * null if they do not, because the text has none or the draft has line endings of its own.
 */
export function afterPaste(draft: Draft, pasted: string, start: number, end: number): Draft | null {
    if (draft.format === "escapes" || draft.text.includes("\n") || !pasted.includes("\r")) return null;
    return draftOf(concat(utf8(draft.text.slice(0, start)), utf8(pasted), utf8(draft.text.slice(end))));
}
