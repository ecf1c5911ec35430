import { formatNumber } from "./number-format.ts";
import { lost } from "./report.ts";
import type { Row, Table } from "./table-cells.ts";
import { classifyHeader } from "./table-headers.ts";
import { rowFilter } from "./table-size.ts";

// The workbook reader returns only the stored values. This file reads what else decides how a sheet looks.

type Style = { format: string; isStruck: boolean };
type Position = { row: number; column: number };

/** Rows and columns count from 1. */
export type SheetLayout = {
  /** The cells whose style changes what they show. */
  styled: (Position & Style & { isNumber: boolean })[];
  hiddenRows: Set<number>;
  /** The first and last cell of each merged area. */
  merged: (readonly [Position, Position])[];
};

/** The format codes that a workbook refers to only by number, as far as they matter here. */
const builtInFormats = new Map([
  ["11", "0.00E+00"],
  ["48", "##0.0E+0"],
]);

const entities: Readonly<Record<string, string>> = { quot: '"', apos: "'", lt: "<", gt: ">", amp: "&" };

/** Returns the value of an attribute in the text of a start tag. The name may have any namespace prefix. */
export function attributeOf(tag: string, name: string): string | undefined {
  const value = new RegExp(`\\s(?:\\w+:)?${name}\\s*=\\s*(?:"([^"]*)"|'([^']*)')`).exec(tag);
  return (value?.[1] ?? value?.[2])?.replaceAll(
    /&(#x?)?(\w{1,6});/g,
    (whole, kind: string | undefined, code: string) =>
      kind === undefined
        ? (entities[code] ?? whole)
        : String.fromCharCode(Number.parseInt(code, kind === "#" ? 10 : 16)),
  );
}

/** Returns the start tags of the elements with this name. */
export function tagsOf(xml: string, name: string): string[] {
  return xml.match(new RegExp(`<(?:\\w+:)?${name}(?:\\s[^<>]*)?/?>`, "g")) ?? [];
}

export function isTrue(attribute: string | undefined): boolean {
  return attribute === "1" || attribute === "true";
}

function hasStrike(xml: string): boolean {
  return tagsOf(xml, "strike").some((tag) => isTrue(attributeOf(tag, "val") ?? "1"));
}

/** Returns the cell styles of `styles.xml` by their number. */
export function readStyles(xml: string): Style[] {
  const section = (name: string): string => xml.split(new RegExp(`</?(?:\\w+:)?${name}\\b`), 2)[1] ?? "";
  const formats = new Map(
    tagsOf(section("numFmts"), "numFmt").map((tag) => [
      attributeOf(tag, "numFmtId"),
      attributeOf(tag, "formatCode"),
    ]),
  );
  const struck = section("fonts")
    .split(/<(?:\w+:)?font\b/)
    .slice(1)
    .map((font) => hasStrike(font));
  return tagsOf(section("cellXfs"), "xf").map((tag) => {
    const id = attributeOf(tag, "numFmtId") ?? "0";
    return {
      format: formats.get(id) ?? builtInFormats.get(id) ?? "",
      isStruck: struck[Number(attributeOf(tag, "fontId"))] === true,
    };
  });
}

/** Puts the struck-out parts of a cell's text in brackets, so that they are not joined with the text that replaces them. */
export function markStruckText(xml: string): string {
  if (!xml.includes("strike")) return xml;
  return xml
    .split(/(?=<(?:\w+:)?r>|<\/(?:\w+:)?r>)/)
    .map((run) =>
      /^<(?:\w+:)?r>/.test(run) && hasStrike(run)
        ? run.replace(/(<(?:\w+:)?t(?:\s[^<>]*)?>)([^<]*)/, "$1 (struck out: $2) ")
        : run,
    )
    .join("");
}

export function columnNumber(letters: string): number {
  return letters.split("").reduce((sum, letter) => sum * 26 + letter.charCodeAt(0) - 64, 0);
}

export function mergedAreas(xml: string): SheetLayout["merged"] {
  return tagsOf(xml, "mergeCell").flatMap((tag) => {
    const [, left = "", top, right = "", bottom] =
      /^([A-Z]+)(\d+):([A-Z]+)(\d+)$/.exec(attributeOf(tag, "ref") ?? "") ?? [];
    if (top === undefined) return [];
    const corners = [
      { row: Number(top), column: columnNumber(left) },
      { row: Number(bottom), column: columnNumber(right) },
    ] as const;
    return [corners];
  });
}

const hiddenRow = lost("is hidden or filtered out in the workbook; show it to import it");
const struckOut = lost("is struck out in the workbook");

/** Returns a sheet as it is displayed. `values` are the stored texts, and are changed. */
export function displayedTable(name: string, values: string[][], layout: SheetLayout): Table {
  const omitted: NonNullable<Table["omitted"]>[number][] = [];
  for (const { row, column, format, isStruck, isNumber } of layout.styled) {
    const cells = values[row - 1];
    const text = cells?.[column - 1] ?? "";
    if (cells === undefined || text === "") continue;
    if (isStruck) omitted.push({ line: row, what: `row ${row}, column ${column}`, reason: struckOut });
    if (isStruck) cells[column - 1] = "";
    else if (isNumber && Number.isFinite(Number(text))) cells[column - 1] = formatNumber(text, format);
  }
  fillMergedCells(values, layout.merged);
  const isKept = rowFilter(name);
  const rows = values.flatMap((cells, index): Row[] => {
    const line = index + 1;
    if (!layout.hiddenRows.has(line)) return isKept({ cells }) ? [{ line, cells }] : [];
    if (cells.some((cell) => cell !== "")) omitted.push({ line, what: `row ${line}`, reason: hiddenRow });
    return [];
  });
  return { name, rows, omitted };
}

/** A value that is merged over several rows applies to each of them. A header that is merged over two rows stays one header. */
function fillMergedCells(values: string[][], areas: SheetLayout["merged"]): void {
  // Areas overlap only in a damaged workbook. Each cell is filled once, so that they cannot multiply the work.
  const filledTo = new Map<number, number>();
  for (const [{ row, column }, last] of areas.toSorted(([one], [other]) => one.row - other.row)) {
    const text = values[row - 1]?.[column - 1] ?? "";
    const isHeader = last.row === row + 1 && classifyHeader(text) !== undefined;
    if (text === "" || isHeader || row <= (filledTo.get(column) ?? 0)) continue;
    filledTo.set(column, last.row);
    for (const cells of values.slice(row, last.row)) cells[column - 1] ||= text;
  }
}
