import assert from "node:assert/strict";
import { test } from "node:test";
import { base64url, fromMembers, fromNotation, head, percentEncoded, pieces, toNotation, utf8 } from "../../src/logic/bytes";
import { bytesOf, draftOf } from "../../src/logic/drafts";
import { atNode, parseRoute, to } from "../../src/logic/links";

/** Every string of up to three of these parts: whole and broken characters, and what the notation itself uses. */
function* awkwardBytes() {
    const parts = [
        ...["", "\\", "x", "41", "\r", "\n", "\0", " ", "é", "\ufeff", "\ufffd", "\u202e", "😀", "%", "+&#?", "/../"].map((text) => [
            ...utf8(text),
        ]),
        ...[[0xff], [0x80], [0xc0, 0x80], [0xe2, 0x82], [0xed, 0xa0, 0x80], [0xf0, 0x9f, 0x98]],
    ];
    for (const a of parts) for (const b of parts) for (const c of parts) yield Uint8Array.from([...a, ...b, ...c]);
}

test("any bytes survive the notation, the editor and a link", () => {
    for (const bytes of awkwardBytes()) {
        assert.deepEqual(fromNotation(toNotation(bytes)), bytes);
        const draft = draftOf(bytes);
        assert.deepEqual(bytesOf(draft), bytes);
        assert.doesNotMatch(draft.text, /\r/);
        assert.deepEqual(fromNotation(parseRoute(to.key(bytes)).query.get("key") ?? ""), bytes);
    }
});

test("what has no safe glyph is an escape, and other text is not", () => {
    assert.equal(toNotation(utf8("a\u202eb\u200b\u00a0\x1b\n")), "a\\xe2\\x80\\xaeb\\xe2\\x80\\x8b\\xc2\\xa0\\x1b\\x0a");
    assert.deepEqual(pieces(utf8("<b>日本 שלום</b>\n"), true), [{ text: "<b>日本 שלום</b>\n", isEscape: false }]);
});

test("a space at either end is an escape", () => assert.equal(toNotation(utf8(" a b ")), "\\x20a b\\x20"));

test("a backslash that begins no escape stands for itself", () => assert.deepEqual(fromNotation("C:\\dir\\x1\\"), utf8("C:\\dir\\x1\\")));

test("a cut leaves no half of a character", () => assert.deepEqual(head(utf8("a😀"), 4), utf8("a")));

test("bytes travel in addresses and members", () => {
    assert.equal(percentEncoded(Uint8Array.of(0x61, 0x2f, 0x2e, 0x25, 0xe9)), "a%2f%2e%25%e9");
    assert.equal(base64url(Uint8Array.of(0xfb, 0xff)), "-_8");
    assert.deepEqual(fromMembers(undefined, "AP8="), Uint8Array.of(0, 0xff));
});

test("only an address of the web becomes a link to another node", () => {
    assert.equal(atNode("https://n2:2379/", "#/nodes"), "https://n2:2379/ui/#/nodes");
    assert.equal(atNode("javascript:alert(1)", "#/"), null);
});

test("a broken address is still a route", () => assert.deepEqual(parseRoute("#/nodes/%zz").path, ["nodes", "%zz"]));
