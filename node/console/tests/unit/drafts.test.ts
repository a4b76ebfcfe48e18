import assert from "node:assert/strict";
import { test } from "node:test";
import { utf8 } from "../../src/logic/bytes";
import { afterPaste, bytesOf, draftOf } from "../../src/logic/drafts";

test("only binary data and mixed line endings are edited as escapes", () => {
    const formatOf = (text: string) => draftOf(utf8(text)).format;
    for (const text of ["", "a\n", "❤️", "👩‍💻", "\ufeffa\u00a0", "a\\x41 "]) assert.equal(formatOf(text), "lf");
    for (const text of ["a\r\n", "\ufeffa\r\n\r\nb"]) assert.equal(formatOf(text), "crlf");
    for (const text of ["a\r\nb\n", "a\r", "a\r\r\n", "\0"]) assert.equal(formatOf(text), "escapes");
    assert.equal(draftOf(Uint8Array.of(0xff)).format, "escapes");
});

test("pasted line endings count only if the draft has none of its own", () => {
    const pasted = afterPaste({ text: "[x]", format: "lf" }, "a\r\nb", 1, 2);
    assert.deepEqual(pasted && bytesOf(pasted), utf8("[a\r\nb]"));
    assert.equal(afterPaste({ text: "x\n", format: "lf" }, "a\r\nb", 0, 0), null);
});
