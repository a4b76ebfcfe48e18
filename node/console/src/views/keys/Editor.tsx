import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { unless } from "../../api/http";
import { type Entry, putKey, readKey } from "../../api/keys";
import { type Bytes, equal, fromNotation, plainText, toNotation, utf8 } from "../../logic/bytes";
import { to } from "../../logic/links";
import { Form, verbatim } from "../../parts/Controls";
import { ChangeFailure, Loaded } from "../../parts/Loaded";
import { Card, Heading, Notice } from "../../parts/Page";
import { go, hasUnsavedText } from "../../state/page";
import { useChange } from "../../state/useChange";
import { useLoad } from "../../state/useLoad";
import { Crumbs } from "./Links";
import { maxShownBytes, Value } from "./Value";

/** Only a value that is shown whole can be edited. */
export const maxEditedBytes = maxShownBytes;

const escapesHint = "\\xNN is one byte, and \\\\ is a backslash.";

function useDraft(original: string) {
    const draft = useState(original);
    const isChanged = draft[0] !== original;
    useLayoutEffect(() => {
        hasUnsavedText.set(isChanged);
        return () => hasUnsavedText.set(false);
    }, [isChanged]);
    return draft;
}

/** Saves only over a version that the viewer has seen: the one that was read, or the one that is shown after a conflict. */
export function Editor({ path, read, onClose }: { path: Bytes; read: Entry; onClose: () => void }) {
    const plain = useMemo(() => plainText(read.value), [read]);
    const [text, setText] = useDraft(useMemo(() => plain ?? toNotation(read.value, true), [plain, read]));
    const [conflicts, setConflicts] = useState(0);
    const theirs = useLoad<Entry | null>(`conflict ${conflicts}`, async (signal, shown) =>
        conflicts === 0 ? read : shown === undefined ? readKey(path, signal) : shown,
    );
    const { run, isBusy, error } = useChange();
    const area = useRef<HTMLTextAreaElement>(null);
    useLayoutEffect(() => area.current?.focus(), []);

    const base = conflicts === 0 ? read : theirs.data;
    const bytes = () => (plain === null ? fromNotation(text) : utf8(text));
    async function save() {
        if (base === undefined) return;
        if (await unless("precondition-failed", putKey(path, bytes(), base))) onClose();
        else setConflicts(conflicts + 1);
    }

    return (
        <Card title="Edit the value">
            <Form class="stack" onSubmit={() => run(save)}>
                <textarea
                    ref={area}
                    aria-label="Value"
                    rows={10}
                    value={text}
                    onInput={(event) => setText(event.currentTarget.value)}
                    {...verbatim}
                />
                <p class="faint">
                    {plain === null && `This value has bytes that are no plain text, so it is written with escapes: ${escapesHint} `}
                    {base && `It is saved only if the key is still at revision ${base.revision}.`}
                    {base?.lease && " The key keeps its lease."}
                    {base?.ttlSeconds && " The key keeps its deadline."}
                </p>
                {conflicts > 0 && (
                    <Loaded of={theirs}>
                        {(entry) => (
                            <>
                                <Notice tone="warning" title={`The key has ${entry ? "changed" : "been deleted"} since you read it.`}>
                                    {entry && equal(entry.value, bytes()) ? "It has your text already." : "Your text is not saved."}
                                    {entry && ` This is its value at revision ${entry.revision}:`}
                                </Notice>
                                {entry && <Value bytes={entry.value} />}
                            </>
                        )}
                    </Loaded>
                )}
                <ChangeFailure error={error} check="Saving again is safe: if the key has changed, you are shown its value." />
                <div class="actions">
                    <button type="submit" class="primary" aria-disabled={isBusy || base === undefined}>
                        {conflicts === 0 ? "Save" : base === null ? "Create it again" : "Replace it with my text"}
                    </button>
                    <button type="button" onClick={onClose}>
                        Discard my text
                    </button>
                </div>
            </Form>
        </Card>
    );
}

export function NewKey({ prefix }: { prefix: Bytes }) {
    const [name, setName] = useState(toNotation(prefix));
    const [text, setText] = useDraft("");
    const [taken, setTaken] = useState<Bytes | null>(null);
    const { run, isBusy, error } = useChange();

    async function create() {
        const path = fromNotation(name);
        setTaken(null);
        if (!(await unless("precondition-failed", putKey(path, utf8(text), null)))) return setTaken(path);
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
                <label>
                    Value
                    <textarea rows={8} value={text} onInput={(event) => setText(event.currentTarget.value)} {...verbatim} />
                </label>
                <p class="faint">In the key, {escapesHint} The value is stored as you type it.</p>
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
