// Turns the answer of a scan into the tree that the picture and the table show.

import type { Folder, FolderTotals, Usage } from "../api/types";
import { type Bytes, prefixOf } from "./bytes";
import { parents } from "./folders";
import { plural } from "./format";

export interface Scan {
    prefix: Bytes;
    separator: Bytes;
    sort: "bytes" | "keys";
}

/** A folder, or the rest of one. Its parts add up to its totals, unless it has no parts. */
export interface Part extends FolderTotals {
    /** A rest has the path and the name of its folder. */
    path: Bytes;
    /** The path without the folders around it. */
    name: Bytes;
    /** Only a rest has this text, which says what it holds. */
    rest?: string;
    isExact: boolean;
    /** The number of keys, or the bytes including history, which is how the node ranks folders. */
    weight: number;
    parts: Part[];
}

/** A folder of the second level joins the rest if it has less than this share of the prefix. */
const minShare = 0.01;

export function treeOf({ folders }: Usage, { prefix, separator, sort }: Scan): Part {
    const weightOf = (totals: FolderTotals) => (sort === "keys" ? totals.keys : totals.bytes + totals.historyBytes);
    const subfolders = new Map<Folder | undefined, Folder[]>(folders.map((folder) => [folder, []]));
    const open: Folder[] = [];
    for (const folder of folders) {
        open[folder.depth] = folder;
        subfolders.get(open[folder.depth - 1])?.push(folder);
    }
    const isShown = (folder: Folder) => folder.depth === 1 || weightOf(folder) >= minShare * weightOf(folders[0]);

    function partOf(folder: Folder, nameStart: number): Part {
        const [path, listed] = [prefixOf(folder), subfolders.get(folder) ?? []];
        // A prefix may end in the middle of a name, which its folders then show in full.
        const end = folder.depth === 0 ? (parents(prefix, separator).at(-1)?.length ?? 0) : path.length;
        const parts = listed.filter(isShown).map((subfolder) => partOf(subfolder, end));
        const left = (member: keyof FolderTotals) => parts.reduce((sum, part) => sum - part[member], folder[member]);
        const totals = { keys: left("keys"), bytes: left("bytes"), historyBytes: left("historyBytes") };
        const names = { path, name: path.slice(nameStart), isExact: folder.isExact };
        if ((parts.length > 0 || folder.depth === 0) && totals.bytes + totals.historyBytes > 0) {
            const others = (folder.rest?.folders ?? 0) + listed.length - parts.length;
            const rest = others > 0 ? `The rest, with ${plural(others, "folder")}` : "Keys in no subfolder";
            parts.push({ ...names, ...totals, rest, weight: weightOf(totals), parts: [] });
        }
        return { ...names, keys: folder.keys, bytes: folder.bytes, historyBytes: folder.historyBytes, weight: weightOf(folder), parts };
    }
    return partOf(folders[0], 0);
}
