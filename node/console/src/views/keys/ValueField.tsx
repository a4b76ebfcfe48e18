import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Bytes, hasHidden } from "../../logic/bytes";
import { afterPaste, type Draft, draftOf } from "../../logic/drafts";
import { Choice, verbatim } from "../../parts/Controls";
import { Notice } from "../../parts/Page";
import { hasUnsavedText } from "../../state/page";

export const escapesHint = "\\xNN is one byte, and \\\\ is a backslash.";

/** While the draft differs from the value, the viewer is asked before leaving. */
export function useDraft(value: Bytes) {
    const [original] = useState(() => draftOf(value));
    const [draft, setDraft] = useState(original);
    const isChanged = draft.text !== original.text || draft.format !== original.format;
    useLayoutEffect(() => {
        hasUnsavedText.set(isChanged);
        return () => hasUnsavedText.set(false);
    }, [isChanged]);
    return [draft, setDraft] as const;
}

export function ValueField({ draft, onChange, takesFocus }: { draft: Draft; onChange: (draft: Draft) => void; takesFocus?: boolean }) {
    const area = useRef<HTMLTextAreaElement>(null);
    useLayoutEffect(() => {
        if (takesFocus) area.current?.focus();
    }, []);

    function paste(event: ClipboardEvent) {
        const { selectionStart = 0, selectionEnd = 0 } = area.current ?? {};
        const pasted = afterPaste(draft, event.clipboardData?.getData("text/plain") ?? "", selectionStart, selectionEnd);
        if (!pasted) return;
        event.preventDefault();
        onChange(pasted);
    }

    return (
        <>
            {draft.format === "escapes" && (
                <Notice tone="plain" title="You are editing escapes.">
                    The value has binary data or mixed line endings. {escapesHint}
                </Notice>
            )}
            <label>
                <span class={takesFocus ? "unseen" : undefined}>Value</span>
                <textarea
                    ref={area}
                    rows={10}
                    value={draft.text}
                    onInput={(event) => onChange({ ...draft, text: event.currentTarget.value })}
                    onPaste={paste}
                    {...verbatim}
                />
            </label>
            {draft.format !== "escapes" && draft.text.includes("\n") && (
                <div class="actions">
                    <Choice
                        label="Line endings"
                        value={draft.format}
                        options={{ lf: "Lines end with LF", crlf: "Lines end with CRLF" }}
                        onChange={(format) => onChange({ ...draft, format })}
                    />
                </div>
            )}
            {hasHidden(draft.text) && <p class="faint">The text has characters that you may not see. They are stored too.</p>}
        </>
    );
}
