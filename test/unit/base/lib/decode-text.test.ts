import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { decodeLeniently, decodeText, withoutComments } from "../../../../server/base/lib/decode-text.ts";
import { decodeYaml } from "../../../../server/base/lib/decode-yaml.ts";

const text = "name: café\nip: 10.0.1.1\n";
const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");

describe("decodeText", () => {
  const marked = {
    "UTF-8 with a byte order mark": Buffer.from(`\uFEFF${text}`),
    "UTF-16LE": utf16(`\uFEFF${text}`),
    "UTF-16BE": utf16(`\uFEFF${text}`).swap16(),
    "two concatenated files with byte order marks": Buffer.from(`\uFEFF${text.replace("ip", "\uFEFFip")}`),
  };
  const unmarked = {
    "UTF-8": Buffer.from(text),
    CRLF: Buffer.from(text.replaceAll("\n", "\r\n")),
    CR: Buffer.from(text.replaceAll("\n", "\r")),
  };
  for (const [name, bytes] of Object.entries({ ...marked, ...unmarked }))
    it(`reads ${name}`, () => assert.equal(decodeText(bytes, "f"), text));

  it("uses a named encoding only for a file without a byte order mark", () => {
    assert.equal(decodeLeniently(Buffer.from("caf\u00E9 \u0096", "latin1"), "f", "windows-1252"), "café –");
    for (const bytes of Object.values(marked))
      assert.equal(decodeLeniently(bytes, "f", "windows-1252"), text);
  });

  const refused = {
    "Latin-1": Buffer.from(text, "latin1"),
    "Latin-1 after a # in a value": Buffer.from('password: "a #é"\n', "latin1"),
    "UTF-16 without a byte order mark": utf16("name: a\n"),
    "truncated UTF-16": utf16(`\uFEFF${text}`).subarray(0, -1),
    "UTF-32": Buffer.from(Uint32Array.of(0xfe_ff, 0x61).buffer),
    gzip: gzipSync(text),
  };
  for (const [name, bytes] of Object.entries(refused))
    it(`refuses ${name}`, () =>
      assert.throws(() => decodeText(bytes, "f"), {
        message: /^f (?:is not a text file in|has a value whose encoding is not) UTF-/,
        hint: /UTF-8/,
      }));

  it("names the first line that it cannot read", () => {
    const bytes = Buffer.from("a\r\nb\r\n# Größe\r\né\r\n", "latin1");
    assert.throws(() => decodeText(bytes, "f"), {
      message: "f has a value whose encoding is not UTF-8 (line 3)",
    });
    assert.throws(() => decodeText(bytes, "f", withoutComments), /\(line 4\)/);
  });

  it("accepts a replacement character that the file itself has", () =>
    assert.equal(decodeText(Buffer.from("T\uFFFDr"), "f"), "T\uFFFDr"));
});

describe("decodeYaml", () => {
  const decode = (content: string): string => decodeYaml(Buffer.from(content, "latin1"), "f");

  it("accepts invalid bytes in comments", () => assert.match(decode("#ö\na: b # Größe\n"), /^a: b # Gr/m));

  it("refuses them in values, also after a # that starts no comment", () => {
    for (const content of [
      "# a\nb: größe\n",
      "password: pa#ß\n",
      'note: "a #é"\n',
      "content: |\n  # Größe\n",
    ])
      assert.throws(() => decode(content), /encoding is not UTF-8/);
  });
});
