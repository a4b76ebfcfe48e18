// Numbers as people read them. Null is unknown, and shows as a dash.

const unknown = "–";
const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const rounded = (value: number) => (value >= 100 ? whole.format(value) : String(Number(value.toFixed(value >= 10 ? 1 : 2))));

export const count = (value?: number | null) => (value == null ? unknown : whole.format(value));

export const plural = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** A rate below 10 keeps one decimal, so that a single request does not show as none. */
export const rate = (value?: number | null) => (value != null && value < 10 ? String(Number(value.toFixed(1))) : count(value));

export function size(bytes?: number | null): string {
    if (bytes == null) return unknown;
    const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
    const value = bytes / 1024 ** power;
    return `${value >= 100 ? whole.format(value) : Number(value.toFixed(1))} ${units[power]}`;
}

export function latency(millis?: number | null): string {
    if (millis == null) return unknown;
    return millis >= 1000 ? `${rounded(millis / 1000)} s` : `${rounded(millis)} ms`;
}

/** Rounds down, to the largest unit of which there are at least two. */
export function duration(millis?: number | null): string {
    if (millis == null) return unknown;
    const seconds = Math.max(0, Math.floor(millis / 1000));
    if (seconds < 120) return `${seconds} s`;
    if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`;
    return seconds < 2 * 86400 ? `${Math.floor(seconds / 3600)} h` : `${count(Math.floor(seconds / 86400))} days`;
}

/** In the viewer's time zone. */
export const clock = (time: number | string) => new Date(time).toLocaleTimeString("en-GB");

export const day = (time: number | string) =>
    new Date(time).toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" });

export const moment = (time: string) => `${day(time)}, ${clock(time)}`;

/** The API's details are clauses. A first word with a digit is a name, and keeps its case. */
export function sentence(clause: string): string {
    const text = /^[a-z]+\b/.test(clause) ? clause.charAt(0).toUpperCase() + clause.slice(1) : clause;
    return /[.!?]$/.test(text) ? text : `${text}.`;
}

const collator = new Intl.Collator("en", { numeric: true });

/** n2 comes before n10. */
export const byName = (a: { name: string }, b: { name: string }) => collator.compare(a.name, b.name);
