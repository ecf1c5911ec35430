import { strFromU8, strToU8, type Unzipped, unzipSync, zipSync } from "fflate";
import readExcelFile from "read-excel-file/universal";
import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { lost } from "./report.ts";
import {
  attributeOf,
  columnNumber,
  displayedTable,
  isTrue,
  markStruckText,
  mergedAreas,
  readStyles,
  type SheetLayout,
  tagsOf,
} from "./sheet-layout.ts";
import type { Table } from "./table-cells.ts";

type Sheet = { sheet: string; data: unknown[][]; isHidden: boolean; layout: SheetLayout };

const hiddenSheet = lost("is hidden in the workbook; choose it by its name to import it", "sheet");

/** Reads the sheets of an .xlsx workbook as they are displayed. With `sheet`, reads only the sheet with that name. @throws AppError("invalid") */
export async function readWorkbook(bytes: Uint8Array, file: string, sheet?: string): Promise<Table[]> {
  const sheets = await parse(bytes, file);
  const chosen = sheets.filter(
    (each) => sheet === undefined || each.sheet.toLowerCase() === sheet.toLowerCase(),
  );
  if (chosen.length === 0 && sheet !== undefined) {
    const names = sheets.map((each) => each.sheet).join(", ");
    throw new AppError("invalid", `${file} has no sheet ${JSON.stringify(sheet)}; its sheets are: ${names}`);
  }
  return chosen.map(({ sheet: title, data, isHidden, layout }) => {
    const name = sheets.length === 1 ? file : `${file}[${title}]`;
    const values = data.map((cells) => cells.map(cellText));
    if (!isHidden || sheet !== undefined) return displayedTable(name, values, layout);
    const omitted = data.length === 0 ? [] : [{ line: 1, what: "the whole sheet", reason: hiddenSheet }];
    return { name, rows: [], omitted };
  });
}

function cellText(value: unknown): string {
  if (value instanceof Date) return value.toJSON() ?? "";
  return typeof value === "string" || typeof value === "boolean" ? String(value) : "";
}

async function parse(bytes: Uint8Array, file: string): Promise<Sheet[]> {
  try {
    const parts = unpack(bytes, file);
    if (!Object.hasOwn(parts, "xl/workbook.xml"))
      throw new AppError("invalid", `${file} is not an .xlsx workbook; save it as .xlsx or CSV`);
    const textOf = (name: string): string => strFromU8(parts[name] ?? new Uint8Array());
    const targets = tagsOf(textOf("xl/_rels/workbook.xml.rels"), "Relationship");
    const partOf = (test: (tag: string) => boolean): string =>
      (attributeOf(targets.find(test) ?? "", "Target") ?? "").replace(/^(?:\/xl\/)?/, "xl/");
    const styles = readStyles(
      textOf(partOf((tag) => attributeOf(tag, "Type")?.endsWith("/styles") === true)),
    );
    const layouts = new Map<string, SheetLayout>();
    let cells = 0;
    for (const name of Object.keys(parts)) {
      const xml = markStruckText(textOf(name));
      if (/<(?:\w+:)?sst\b/.test(xml)) parts[name] = strToU8(xml);
      if (!/<(?:\w+:)?sheetData\b/.test(xml)) continue;
      const sheet = normalizeSheet(xml, styles);
      layouts.set(name, sheet.layout);
      cells += sheet.cells;
      if (cells > limits.workbookCells)
        throw new AppError("invalid", `${file} ${exceedsLimit(limits.workbookCells, "cells")}`);
      parts[name] = strToU8(sheet.xml);
    }
    // Numbers stay text, so that a MAC address of twelve digits keeps them all.
    const sheets = await readExcelFile(new Blob([zipSync(parts, { level: 0 })]), {
      parseNumber: (text) => text,
    });
    const tags = new Map(
      tagsOf(textOf("xl/workbook.xml"), "sheet").map((tag) => [attributeOf(tag, "name"), tag]),
    );
    return sheets.map(({ sheet, data }) => {
      const tag = tags.get(sheet) ?? "";
      const layout = layouts.get(partOf((target) => attributeOf(target, "Id") === attributeOf(tag, "id")));
      const isHidden = /hidden/i.test(attributeOf(tag, "state") ?? "");
      return { sheet, data, isHidden, layout: layout ?? { styled: [], hiddenRows: new Set(), merged: [] } };
    });
  } catch (error) {
    if (error instanceof AppError) throw error;
    // The libraries' messages describe their own code, such as a missing function for a workbook without sheets.
    throw new AppError("invalid", `${file} is not a readable .xlsx workbook: it is damaged or incomplete`, {
      hint: "open it in a spreadsheet program, and save it again as .xlsx or CSV",
      cause: error,
    });
  }
}

/** The workbook reader has no size limit. fflate unpacks no more than the declared sizes, which are checked here. */
function unpack(bytes: Uint8Array, file: string): Unzipped {
  let total = 0;
  return unzipSync(bytes, {
    filter: ({ name, size, originalSize }) => {
      if (!/\.(?:xml|rels)$/.test(name)) return false;
      total += Math.max(size, originalSize);
      if (total > limits.workbookBytes)
        throw new AppError(
          "invalid",
          `the unpacked size of ${file} ${exceedsLimit(limits.workbookBytes, "bytes")}`,
        );
      return true;
    },
  });
}

/**
 * Prepares a sheet for the workbook reader, records its layout, and measures the area that the reader will fill. The reader requires the position of
 * each cell, which is optional in the format, and would turn error values such as #N/A into empty cells.
 */
function normalizeSheet(
  xml: string,
  styles: ReturnType<typeof readStyles>,
): { xml: string; cells: number; layout: SheetLayout } {
  const layout: SheetLayout = { styled: [], hiddenRows: new Set(), merged: mergedAreas(xml) };
  let [row, column, rows, filledRows, columns] = [0, 0, 0, 0, 1];
  const normalized = withoutEmptyRows(xml).replaceAll(
    /<((?:\w+:)?(row|c))(\s[^<>]*?)?(\/?)>/g,
    (tag, name: string, kind: string, attributes: string = "", empty: string) => {
      const [, letters = "", number] = /\sr\s*=\s*["']([A-Z]*)(\d+)["']/.exec(attributes) ?? [];
      if (kind === "row") {
        [row, column] = [number === undefined ? row + 1 : Number(number), 0];
        rows = Math.max(rows, row);
        if (isTrue(attributeOf(attributes, "hidden"))) layout.hiddenRows.add(row);
        return number === undefined ? `<${name} r="${row}"${attributes}${empty}>` : tag;
      }
      column = number === undefined ? column + 1 : columnNumber(letters);
      const { format = "", isStruck = false } =
        styles[Number(/\ss=["'](\d+)/.exec(attributes)?.[1] ?? 0)] ?? {};
      const isNumber = !/\st=["'](?!n["'])/.test(attributes);
      if (empty === "" && (isNumber || isStruck))
        layout.styled.push({ row, column, format, isStruck, isNumber });
      rows = Math.max(rows, Number(number ?? 0));
      // Formatted but empty cells may extend to the end of the sheet.
      if (empty === "") [filledRows, columns] = [rows, Math.max(columns, column)];
      const position = number === undefined ? ` r="${columnLetters(column)}${row}"` : "";
      return `<${name}${position}${attributes.replace(/(?<=\st=)["']e["']/, '"str"')}${empty}>`;
    },
  );
  return { xml: normalized, cells: filledRows * columns + rows, layout };
}

/** A sheet with formatted columns can store a million rows without values. A row without a number follows the one before it, which must stay. */
function withoutEmptyRows(xml: string): string {
  if (/<(?:\w+:)?row(?=[\s/>])(?![^<>]*\sr\s*=)/.test(xml)) return xml;
  return xml.replaceAll(
    /<(?:\w+:)?row\s[^<>]*?(?:\/>|>(?:\s*<(?:\w+:)?c(?:\s[^<>]*)?\/>)*\s*<\/(?:\w+:)?row>)/g,
    "",
  );
}

function columnLetters(column: number): string {
  const letter = String.fromCharCode(65 + ((column - 1) % 26));
  return column > 26 ? columnLetters(Math.floor((column - 1) / 26)) + letter : letter;
}
