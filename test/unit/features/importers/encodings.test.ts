import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { strToU8, zipSync } from "fflate";
import { limits } from "../../../../server/base/lib/limits.ts";
import { parseCsv } from "../../../../server/features/importers/csv.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { provision } from "../../cli/in-process.ts";

const latin1 = (text: string) => Buffer.from(text, "latin1");
const mac = "02:00:00:00:00:01";

/** Imports files with these contents. */
function imported(t: TestContext, contents: (string | Uint8Array)[], ...flags: string[]) {
  const directory = temporaryDirectory(t);
  for (const [index, content] of contents.entries()) writeFileSync(join(directory, `list${index}`), content);
  return provision(["import", ...contents.map((_, index) => join(directory, `list${index}`)), ...flags]);
}

test("an undecodable byte outside the imported values is no error", async (t) => {
  for (const [text, ...flags] of [
    [`Hostname,MAC,Site\r\nn1,${mac},Gebäude\u00A02\r\n`],
    [`Übersicht,,\nHostname,MAC,Größe\nGebäude A,,\n# Tür,,\nn1,${mac},1\n`],
    [
      `Hostname,MAC,Type,Note\nn1,${mac},server,\nn2,,Zubehör,Tür\n`,
      "--where",
      "Type=server",
      "--column",
      "note=Note",
    ],
    [`Hostname,MAC,BMC password\nn1,${mac},größe\n`],
    [`# Größe\nhost n1 { hardware ethernet ${mac}; } # Tür\n`],
    [`${mac} n1 # Tür\n`],
    [`[compute]\nn1 ansible_host=10.0.0.5 owner=Jörg\n`],
  ]) {
    const { status, stdout, stderr } = await imported(t, [latin1(text)], ...flags);
    assert.equal(status, 0, stderr);
    assert.match(stdout, /n1:/);
    assert.doesNotMatch(stdout, /\uFFFD|ufffd/);
  }
});

test("an undecodable byte in a value that the import uses is an error that names the encoding", async (t) => {
  for (const [text, ...flags] of [
    [`Hostname,MAC,Note\nn1,${mac},Tür\n`, "--column", "note=Note"],
    [`Hostname,MAC\nn1,${mac}\u00A0\nn2,02:00:00:00:00:02\n`],
    [`Hostname,MAC\nbüro1,${mac}\n`],
    [`Hostname,MAC,Groups\nn1,${mac},Büro\n`],
    [`Hostname,MAC,BMC IP,BMC password\nn1,${mac},10.1.0.1,größe\n`, "--secrets"],
    [`Hostname,MAC,Site\nn1,${mac},Gebäude\n`, "--where", "Site!=Gebäude"],
    [`\nhost büro1 { hardware ethernet ${mac}; }\n`],
    [`\nhost n1 { hardware ethernet ${mac}; option root-path "/größe"; }\n`],
    [`\n[büro]\nn1 ansible_host=10.0.0.5\n`, "--from", "ansible"],
  ]) {
    const { status, stderr } = await imported(t, [latin1(text)], ...flags);
    assert.equal(status, 2, text);
    assert.match(stderr, /list0:\d: the encoding of .* is not UTF-8.*--encoding windows-1252/s);
    assert.doesNotMatch(stderr, /gr.*e\n/);
  }
  const { stderr } = await imported(
    t,
    [latin1(`Hostname,MAC,Größe\nn1,${mac},1\n`)],
    "--column",
    "note=Größe",
  );
  assert.match(stderr, /there is no column.*--encoding/s);
});

test("a named encoding leaves the files in UTF-8 as they are", async (t) => {
  const second = "Hostname,MAC,Note\nn2,02:00:00:00:00:02,Tür \uFFFD\n";
  const first = `Hostname,MAC,Note\nn1,${mac},Lüfter\n`;
  for (const [encoding, bytes] of [
    ["windows-1252", latin1(first)],
    ["utf-16le", Buffer.from(first, "utf16le")],
  ])
    assert.match(
      (await imported(t, [bytes, second], "--column", "note=Note", "--encoding", encoding)).stdout,
      /Lüfter.*Tür/s,
    );
});

test("UTF-16 as the named encoding does not apply to a file with one byte for each character", async (t) => {
  const files = [
    Buffer.from(`Hostname,MAC\nn1,${mac}\n`, "utf16le"),
    latin1("Hostname,MAC,Site\nlogin,02:00:00:00:00:02,Büro\n"),
  ];
  assert.match((await imported(t, files, "--encoding", "utf-16le")).stdout, /login:.*n1:|n1:.*login:/s);
});

test("an .xls file and a damaged workbook are named as such", async (t) => {
  const xls = Buffer.from("d0cf11e0a1b11ae100000000", "hex");
  assert.match((await imported(t, [xls])).stderr, /is an \.xls workbook.*save it as \.xlsx/s);
  const parts = { "xl/workbook.xml": "<workbook/>", "xl/_rels/workbook.xml.rels": "<Relationships/>" };
  const damaged = zipSync(
    Object.fromEntries(Object.entries(parts).map(([name, xml]) => [name, strToU8(xml)])),
  );
  assert.match((await imported(t, [damaged])).stderr, /workbook: it is damaged or incomplete/);
});

test("a table's empty rows are dropped and the others counted while it is read", () => {
  const table = (text: string) => parseCsv({ name: "list", path: "/list", text });
  for (const [separator, empty] of [
    [",", ",\n"],
    [" ", "\n"],
  ]) {
    const { rows } = table(`name${separator}mac\n${empty.repeat(50)}n1${separator}${mac}`);
    assert.deepEqual(
      rows.map(({ line }) => line),
      [1, 2, 52],
    );
  }
  assert.throws(() => table(`name\n${"n\n".repeat(limits.tableRows)}"`), /exceeds the limit of 250,000 rows/);
});
