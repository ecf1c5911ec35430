import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { decodeText } from "../../../../server/base/lib/decode-text.ts";
import { AppError } from "../../../../server/base/lib/errors.ts";

const text = "name: café\nip: 10.0.1.1\n";
const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");
const utf32 = (content: string): Buffer =>
  Buffer.from(Uint32Array.from(content, (character) => character.codePointAt(0) ?? 0).buffer);

describe("decodeText", () => {
  const encodings = {
    "UTF-8": Buffer.from(text),
    "UTF-8 with a byte order mark": Buffer.from(`\uFEFF${text}`),
    "UTF-16LE": utf16(`\uFEFF${text}`),
    "UTF-16BE": utf16(`\uFEFF${text}`).swap16(),
    "UTF-16LE without a byte order mark": utf16(text),
    "UTF-16BE without a byte order mark": utf16(text).swap16(),
    "UTF-32LE": utf32(`\uFEFF${text}`),
    "UTF-32BE": utf32(`\uFEFF${text}`).swap32(),
    "CRLF and Ctrl-Z": Buffer.from(`${text.replaceAll("\n", "\r\n")}\u001A`),
    CR: Buffer.from(text.replaceAll("\n", "\r")),
    "two concatenated files with byte order marks": Buffer.from(`\uFEFF${text.replace("ip", "\uFEFFip")}`),
  };
  for (const [name, bytes] of Object.entries(encodings))
    it(`reads ${name}`, () => assert.equal(decodeText(bytes, "f", { exact: true }), text));

  it("falls back to Windows-1252", () => {
    assert.equal(decodeText(Buffer.from("caf\u00E9 \u0096", "latin1"), "f", { exact: false }), "café –");
  });

  it("accepts invalid UTF-8 in an exact file only in comments", () => {
    assert.match(decodeText(Buffer.from("a: 1 # café\n", "latin1"), "f", { exact: true }), /^a: 1 # caf/);
    assert.throws(
      () => decodeText(Buffer.from(`# é\n${text}`, "latin1"), "f", { exact: true }),
      (error) => error instanceof AppError && error.errors[0]?.source === "f:2",
    );
  });

  it("names the cause for a file that is not text", () => {
    const decode = (bytes: Buffer) => () => decodeText(bytes, "f", { exact: false });
    assert.throws(decode(gzipSync(text)), /compressed with gzip/);
    assert.throws(decode(Buffer.from("d0cf11e0a1b11ae1", "hex")), /save it as \.xlsx or CSV/);
    assert.throws(decode(Buffer.from("abc\0def")), /not a text file/);
    assert.throws(decode(utf16(`\uFEFF${text}`).subarray(0, -1)), /UTF-16 .* damaged/);
  });
});
