import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { createKey, type Entry, forever, type Lifetime, readKey, replaceValue } from "../../api/keys";
import { isLeaseAlive } from "../../api/leases";
import { type Bytes, equal, fromNotation, toNotation, utf8 } from "../../logic/bytes";
import { bytesOf } from "../../logic/drafts";
import { plural } from "../../logic/format";
import { to } from "../../logic/links";
import { Form, verbatim } from "../../parts/Controls";
import { ChangeFailure, Loaded } from "../../parts/Loaded";
import { Card, Heading, Notice } from "../../parts/Page";
import { go, hasUnsavedText } from "../../state/page";
import { useChange } from "../../state/useChange";
import { useLoad } from "../../state/useLoad";
import { Crumbs } from "./Links";
import { maxShownBytes, Value } from "./Value";
import { escapesHint, useDraft, ValueField } from "./ValueField";

/** Only a value that is shown whole can be edited. */
export const maxEditedBytes = maxShownBytes;

/** The key as the viewer has seen it. If it has no value, `lifetime` is that of its last version. */
interface Seen {
    entry: Entry | null;
    lifetime: Lifetime;
    hasLeaseEnded?: boolean;
}

async function lookAgain(path: Bytes, last: Seen, signal: AbortSignal): Promise<Seen> {
    const entry = await readKey(path, signal);
    if (entry) return { entry, lifetime: entry };
    if (!last.lifetime.lease || (await isLeaseAlive(last.lifetime.lease, signal))) return { ...last, entry };
    return { entry, lifetime: forever, hasLeaseEnded: true };
}

/** Says when the key will end once it is written. */
export function fateOf({ entry, lifetime: { lease, ttlSeconds }, hasLeaseEnded }: Seen): string {
    if (lease) return "The key keeps its lease.";
    if (entry) return ttlSeconds ? "The key keeps its deadline." : "";
    if (ttlSeconds)
        return `The new key expires after ${plural(ttlSeconds, "second")}, which is what the old one had left when you read it.`;
    return hasLeaseEnded ? "Its lease has ended, so the new key never expires." : "The new key never expires.";
}

/** Saves only over a version that the viewer has seen: the one that was read, or the one that is shown after a conflict. */
export function Editor({ path, read, onClose }: { path: Bytes; read: Entry; onClose: () => void }) {
    const [draft, setDraft] = useDraft(read.value);
    const [{ conflicts, last }, setRefused] = useState<{ conflicts: number; last: Seen }>({
        conflicts: 0,
        last: { entry: read, lifetime: read },
    });
    const theirs = useLoad<Seen>(
        `conflict ${conflicts}`,
        async (signal, shown) => shown ?? (conflicts === 0 ? last : lookAgain(path, last, signal)),
    );
    const { run, isBusy, error } = useChange();

    // The focus leaves the buttons, so that a second press of Enter does not overwrite a value that the viewer has not yet read.
    const conflict = useRef<HTMLDivElement>(null);
    useLayoutEffect(() => conflict.current?.focus(), [conflicts]);

    const base = conflicts === 0 ? last : theirs.data;
    async function save() {
        if (!base) return;
        const value = bytesOf(draft);
        const isSaved = await (base.entry ? replaceValue(path, value, base.entry) : createKey(path, value, base.lifetime));
        if (isSaved) onClose();
        else setRefused({ conflicts: conflicts + 1, last: base });
    }

    // For the same reason, the second click of a double click does nothing.
    const onClick = (event: MouseEvent) => event.detail <= 1 && run(save);

    return (
        <Card title="Edit the value">
            <div class="stack">
                <ValueField draft={draft} onChange={setDraft} takesFocus />
                {conflicts > 0 && (
                    <div class="stack" ref={conflict} tabIndex={-1}>
                        <Loaded of={theirs}>{({ entry }) => <Conflict theirs={entry} mine={bytesOf(draft)} />}</Loaded>
                    </div>
                )}
                {base && (
                    <p class="faint">
                        {base.entry && `It is saved only if the key is still at revision ${base.entry.revision}. `}
                        {fateOf(base)}
                    </p>
                )}
                <ChangeFailure error={error} check="Saving again is safe: if the key has changed, you are shown its value." />
                <div class="actions">
                    {base && (
                        <button
                            type="button"
                            class={conflicts > 0 && base.entry ? "danger" : "primary"}
                            aria-disabled={isBusy}
                            onClick={onClick}
                        >
                            {conflicts === 0 ? "Save" : base.entry ? "Replace it with my text" : "Create it again"}
                        </button>
                    )}
                    <button type="button" onClick={(event) => (conflicts === 0 || event.detail <= 1) && onClose()}>
                        Discard my text
                    </button>
                </div>
            </div>
        </Card>
    );
}

const Conflict = ({ theirs, mine }: { theirs: Entry | null; mine: Bytes }) => (
    <>
        <Notice tone="warning" title={`The key has ${theirs ? "changed" : "been deleted"} since you read it.`}>
            {theirs && equal(theirs.value, mine) ? "It has your text already." : "Your text is not saved."}
            {theirs && ` This is its value at revision ${theirs.revision}:`}
        </Notice>
        {theirs && <Value bytes={theirs.value} />}
    </>
);

export function NewKey({ prefix }: { prefix: Bytes }) {
    const [name, setName] = useState(toNotation(prefix));
    const [draft, setDraft] = useDraft(utf8(""));
    const [taken, setTaken] = useState<Bytes | null>(null);
    const { run, isBusy, error } = useChange();

    async function create() {
        const path = fromNotation(name);
        setTaken(null);
        if (!(await createKey(path, bytesOf(draft)))) return setTaken(path);
        hasUnsavedText.set(false);
        go(to.key(path));
    }

    return (
        <>
            <Heading title="New key" above={<Crumbs path={prefix} />} />
            <Form class="card stack" onSubmit={() => run(create)}>
                <label>
                    Key
                    <input required class="mono" value={name} onInput={(event) => setName(event.currentTarget.value)} {...verbatim} />
                </label>
                <ValueField draft={draft} onChange={setDraft} />
                <p class="faint">
                    In the key, {escapesHint} {draft.format !== "escapes" && "The value is stored as you type it."}
                </p>
                {taken && (
                    <Notice tone="warning" title="This key has a value already.">
                        Nothing has changed. <a href={to.key(taken)}>Open it</a>
                    </Notice>
                )}
                <ChangeFailure error={error} check="Creating it again is safe: no value is replaced." />
                <div class="actions">
                    <button type="submit" class="primary" aria-disabled={isBusy}>
                        Create
                    </button>
                </div>
            </Form>
        </>
    );
}
