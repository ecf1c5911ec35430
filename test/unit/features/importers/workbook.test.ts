import assert from "node:assert/strict";
import { test } from "node:test";
import { strToU8, zipSync } from "fflate";
import { importFiles } from "../../../../server/features/importers/import-files.ts";
import { formatNumber } from "../../../../server/features/importers/number-format.ts";
import { readWorkbook } from "../../../../server/features/importers/workbook.ts";
import { tableLines } from "../../../../server/features/importers/commands/import-report.ts";
import { lostItems } from "../../../support/inventory/importing.ts";

const schema = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const text = (value: string, style = 0): string =>
  `<c t="inlineStr" s="${style}"><is><t>${value}</t></is></c>`;
const row = (cells: string, attributes = ""): string => `<row${attributes}>${cells}</row>`;
const serials = (...values: string[]): string =>
  ["Serial", ...values].map((value) => row(text(value))).join("");

/** Style 1 has leading zeros, and style 2 is struck out. `after` follows the rows of a sheet. */
function workbook(...sheets: { name: string; rows: string; after?: string; state?: string }[]): Uint8Array {
  const each = (write: (sheet: (typeof sheets)[number], id: number) => string): string =>
    sheets.map(write).join("");
  const parts = {
    "xl/workbook.xml": `<workbook xmlns:r="${schema}"><sheets>${each(({ name, state = "visible" }, id) => `<sheet name="${name}" state="${state}" sheetId="${id + 1}" r:id="s${id}"/>`)}</sheets></workbook>`,
    "xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="t" Type="${schema}/styles" Target="styles.xml"/>${each((_, id) => `<Relationship Id="s${id}" Type="${schema}/worksheet" Target="/xl/${id}.xml"/>`)}</Relationships>`,
    "xl/styles.xml": `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="&quot;A&quot;00000"/></numFmts><fonts><font/><font><strike/></font></fonts><cellXfs><xf numFmtId="0" fontId="0"/><xf numFmtId="164" fontId="0"/><xf numFmtId="0" fontId="1"/></cellXfs></styleSheet>`,
    ...Object.fromEntries(
      sheets.map(({ rows, after = "" }, id) => [
        `xl/${id}.xml`,
        `<worksheet><sheetData>${rows}</sheetData>${after}</worksheet>`,
      ]),
    ),
  };
  return zipSync(Object.fromEntries(Object.entries(parts).map(([name, xml]) => [name, strToU8(xml)])));
}

async function read(bytes: Uint8Array, sheet?: string) {
  const files = { inspect: () => undefined, read: () => Buffer.alloc(0) };
  const imported = importFiles([{ name: "w", sheets: await readWorkbook(bytes, "w", sheet) }], { files });
  return {
    imported,
    serials: imported.description.nodes.map(({ serial }) => serial),
    lost: lostItems(imported),
  };
}

test("a number is read as its format shows it, and keeps its digits", () => {
  for (const [stored, format, shown] of [
    ["4711", "00000000", "00004711"],
    ["4711", "00", "4711"],
    ["7", '[Red]"cn"000;0', "cn007"],
    ["2590123456", String.raw`00\:00\:00\:00\:00\:00`, "00:25:90:12:34:56"],
    ["4711.0", "#,##0.00", "4711"],
    ["5.25400123456E11", "", "525400123456"],
    ["12345000000", "0.00E+00", "1.23450E+10"],
    ["1234567890123450", "0", "1.23457E+15"],
  ] as const)
    assert.equal(formatNumber(stored, format), shown);
});

test("a sheet is read with its formats, and without what is hidden or struck out", async () => {
  const corrected =
    '<c t="inlineStr"><is><r><rPr><strike/></rPr><t>DDD444</t></r><r><t>EEE555</t></r></is></c>';
  const rows =
    serials() +
    row('<c s="1"><v>4711</v></c>') +
    row(text("BBB222"), ' hidden="1"') +
    row(text("CCC333", 2)) +
    row(corrected);
  const { serials: found, lost } = await read(workbook({ name: "a", rows }));
  assert.deepEqual(found, ["A04711", undefined]);
  assert.deepEqual(lost, ["row 3", "row 4, column 1", "(struck out: DDD444) EEE555"]);
});

test("a merged cell applies to each of its rows", async () => {
  const rows =
    row(text("Role") + text("Serial")) + row(text("gpu") + text("AAA111")) + row(`<c/>${text("BBB222")}`);
  const { imported } = await read(
    workbook({ name: "a", rows, after: '<mergeCells><mergeCell ref="A2:A3"/></mergeCells>' }),
  );
  assert.deepEqual(
    imported.description.nodes.map(({ groups }) => groups),
    [["gpu"], ["gpu"]],
  );
});

test("the report counts the nodes of each sheet, and a hidden sheet is read only by its name", async () => {
  const bytes = workbook(
    { name: "Servers", rows: serials("AAA111", "BBB222") },
    { name: "Disks", rows: serials("CCC333") },
    { name: "Old", rows: serials("DDD444"), state: "hidden" },
  );
  const { imported, lost } = await read(bytes);
  assert.match(tableLines(imported).join("\n"), /w\[Servers\]: 2 nodes[^]*w\[Disks\]: 1 node [^]*--sheet/);
  assert.deepEqual([lost, (await read(bytes, "old")).serials], [["the whole sheet"], ["DDD444"]]);
});

test("formatted rows without values are dropped, and the others keep their numbers", async () => {
  const empty = (number: number) => row(`<c r="A${number}" s="1"/>`, ` r="${number}"`);
  const rows = [row(text("Serial"), ' r="1"'), empty(2), '<row r="3"/>', row(text("AB1234567"), ' r="4"')];
  const [{ rows: kept }] = await readWorkbook(
    workbook({ name: "a", rows: rows.join("") + empty(20_000_000) }),
    "w",
  );
  assert.deepEqual(
    kept.map(({ line }) => line),
    [1, 2, 4],
  );
});
