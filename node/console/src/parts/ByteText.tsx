import { asTyped, type Bytes, head, pieces } from "../logic/bytes";

/** Beyond so many runs of text and escapes, a value is drawn as one run. */
const maxMarkedPieces = 32;

/**
 * Shows users' bytes, only ever as text nodes. Escapes are marked, so that they differ from the same characters in the text.
 * A key is shown as it is typed, so that a copy names the same key. Only a value keeps its backslashes single.
 */
export function ByteText(props: { bytes: Bytes; maxBytes?: number; isCut?: boolean; isBlock?: boolean; isValue?: boolean }) {
    const shown = head(props.bytes, props.maxBytes ?? 256);
    const all = pieces(shown, props.isBlock).map((piece) => (props.isValue ? piece : asTyped(piece)));
    const isMarked = all.length <= maxMarkedPieces * (props.isBlock ? 32 : 1);
    return (
        <code class={props.isBlock ? "bytes block" : "bytes"} dir="ltr">
            {isMarked ? (
                all.map((piece) => (piece.isEscape ? <span class="escape">{piece.text}</span> : piece.text))
            ) : (
                <span class="escape">{all.map((piece) => piece.text).join("")}</span>
            )}
            {(props.isCut || shown.length < props.bytes.length) && <span class="faint">…</span>}
        </code>
    );
}
