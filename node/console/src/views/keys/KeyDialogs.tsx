// The changes of a key that need no editor. Each applies only to the version that its dialog names.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { createKey, deleteKey, type Entry, forever, readKey, replaceValue } from "../../api/keys";
import type { Bytes } from "../../logic/bytes";
import { parents } from "../../logic/folders";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Dialog } from "../../parts/Controls";
import { ChangeFailure, Loaded } from "../../parts/Loaded";
import { Notice } from "../../parts/Page";
import { go } from "../../state/page";
import { useChange } from "../../state/useChange";
import { useLoad } from "../../state/useLoad";
import { fateOf } from "./Editor";

export const Delete = ({ path, read, onClose }: { path: Bytes; read: Entry; onClose: () => void }) => (
    <Confirmation verb="Delete" noun="key" change={() => deleteKey(path, read)} next={to.keys(parents(path).at(-1))} onClose={onClose}>
        <p>
            <ByteText bytes={path} /> is deleted only if it is still at revision {read.revision}.
        </p>
    </Confirmation>
);

export function Restore({ path, old, onClose }: { path: Bytes; old: Entry; onClose: () => void }) {
    const load = useLoad<Entry | null>("now", async (signal, shown) => (shown === undefined ? readKey(path, signal) : shown));
    const now = load.data;
    const restore = () => (now ? replaceValue(path, old.value, now) : createKey(path, old.value));
    return (
        <Confirmation verb="Restore" noun="version" change={now === undefined ? null : restore} next={to.key(path)} onClose={onClose}>
            <Loaded of={load}>
                {(entry) => (
                    <>
                        <p>
                            <ByteText bytes={path} /> gets the value of revision {old.revision}, but only if it{" "}
                            {entry ? `is still at revision ${entry.revision}` : "still has no value"}.{" "}
                            {fateOf({ entry, lifetime: entry ?? forever })}
                        </p>
                        {entry && (
                            <p class="faint">
                                Its value is now: <ByteText bytes={entry.value} isValue />
                            </p>
                        )}
                    </>
                )}
            </Loaded>
        </Confirmation>
    );
}

interface Props {
    verb: "Delete" | "Restore";
    noun: string;
    /** Returns false if the key has changed. It is null while the key is being read. */
    change: (() => Promise<boolean>) | null;
    /** The link to follow after the change. */
    next: string;
    onClose: () => void;
    children: ComponentChildren;
}

function Confirmation({ verb, noun, change, next, onClose, children }: Props) {
    const { run, isBusy, error } = useChange();
    const [isRefused, setRefused] = useState(false);
    async function apply() {
        if (await change?.()) go(next);
        else setRefused(true);
    }

    return (
        <Dialog title={`${verb} this ${noun}?`} onClose={onClose}>
            <div class="stack">
                {children}
                {isRefused && (
                    <Notice tone="warning" title="The key has changed since you read it.">
                        Your request was refused. Close this, and look at the key again.
                    </Notice>
                )}
                <ChangeFailure error={error} check="Close this, and look at the key again." />
                <div class="actions end">
                    <button type="button" onClick={onClose}>
                        Close
                    </button>
                    {change && !isRefused && (
                        <button
                            type="button"
                            class={verb === "Delete" ? "danger" : "primary"}
                            aria-disabled={isBusy}
                            onClick={() => run(apply)}
                        >
                            {verb}
                        </button>
                    )}
                </div>
            </div>
        </Dialog>
    );
}
