// The events of a watch: how they arrive, and the few that the page keeps.

import type { Change } from "../api/types";
import { type Bytes, fromMembers, head, keyOf } from "./bytes";
import type { Revision } from "./json";

export interface ServerEvent {
    event: string;
    id: string | undefined;
    data: string;
}

/** Splits a node's server-sent events, whose lines end with a line feed and which have one line of data. */
export class EventParser {
    private line = "";
    private fields: Record<string, string> = {};

    /** Takes any part of the stream, and returns the events that it completes. */
    push(text: string): ServerEvent[] {
        const lines = text.split("\n");
        lines[0] = this.line + lines[0];
        this.line = lines.pop() ?? "";
        const events: ServerEvent[] = [];
        for (const line of lines) {
            const colon = line.indexOf(": ");
            if (colon > 0) this.fields[line.slice(0, colon)] = line.slice(colon + 2);
            if (line !== "") continue;
            const { event, id, data } = this.fields;
            if (event && data) events.push({ event, id, data });
            this.fields = {};
        }
        return events;
    }
}

export const maxShownChanges = 100;
const previewBytes = 160;

export interface ShownChange {
    /** Counts the changes of this watch from 1. */
    number: number;
    op: Change["op"];
    revision: Revision;
    key: Bytes;
    preview: Bytes;
    isCut: boolean;
}

/** Counts all changes and keeps the newest. It decodes only those that come to be shown. */
export class ChangeLog {
    total = 0;
    private arrived: Change[] = [];
    private shown: ShownChange[] = [];

    add(changes: Change[]) {
        this.total += changes.length;
        this.arrived = this.arrived.concat(changes).slice(-maxShownChanges);
    }

    /** The newest first. The same array as last time if nothing has arrived. */
    newest(): ShownChange[] {
        if (this.arrived.length === 0) return this.shown;
        const added = this.arrived.reverse().map((change, i) => shorten(change, this.total - i));
        this.arrived = [];
        this.shown = added.concat(this.shown).slice(0, maxShownChanges);
        return this.shown;
    }
}

function shorten(change: Change, number: number): ShownChange {
    // 4 times as many characters have more than enough bytes, as text and as base64.
    const value = fromMembers(change.value?.slice(0, 4 * previewBytes), change.valueBase64?.slice(0, 4 * previewBytes));
    const preview = head(value, previewBytes);
    return { number, op: change.op, revision: change.revision, key: keyOf(change), preview, isCut: preview.length < value.length };
}
