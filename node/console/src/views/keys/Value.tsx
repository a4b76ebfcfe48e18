import { useMemo } from "preact/hooks";
import type { Bytes } from "../../logic/bytes";
import { size } from "../../logic/format";
import { ByteText } from "../../parts/ByteText";

export const maxShownBytes = 64 * 1024;

/** As a file of no type, which the browser saves and does not show. */
function download(bytes: Bytes) {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
    link.download = "value.bin";
    link.click();
    URL.revokeObjectURL(link.href);
}

export function Value({ bytes }: { bytes: Bytes }) {
    const text = useMemo(() => <ByteText bytes={bytes} isValue maxBytes={maxShownBytes} isBlock />, [bytes]);
    if (bytes.length === 0) return <p class="faint">The value is empty.</p>;
    return (
        <>
            {text}
            {bytes.length > maxShownBytes && (
                <p class="actions faint">
                    These are the first {size(maxShownBytes)} of {size(bytes.length)}. Change a value of this size with shardctl put.
                    <button type="button" onClick={() => download(bytes)}>
                        Download all
                    </button>
                </p>
            )}
        </>
    );
}
