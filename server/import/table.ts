import { AppError } from "../lib/errors.ts";
import type { Draft } from "./draft.ts";
import type { ColumnChoice } from "./formats.ts";
import { changed, irrelevant, isSecretName, lost, syntaxError } from "./report.ts";
import { filledCells, holdsMac, type Table } from "./table-cells.ts";
import { assignColumns, type Column, matchesChoice } from "./table-columns.ts";
import { RowReader } from "./table-rows.ts";
import { splitSections } from "./table-sections.ts";

const unknownColumn = lost(
  "this column was not recognized; see provision help import for how to assign or ignore it",
);
const secretColumn = lost("passwords are not imported");

/** Imports CSV files and the sheets of workbooks. @throws AppError("invalid") if no table has a usable column */
export function importTables(tables: readonly Table[], choices: readonly ColumnChoice[], draft: Draft): void {
  const analyzed = tables.flatMap(({ name, rows }) => {
    if (!rows.some((row) => filledCells(row).length > 0)) return [];
    const { preamble, sections } = splitSections(rows, choices);
    const parts = sections.map((section) => ({ ...section, columns: assignColumns(section, choices) }));
    const columns = parts.flatMap((part) => part.columns);
    const isUsable = columns.some(({ field }) => field === "name" || field === "mac" || field === "ip");
    return [
      { name, preamble, parts, columns, isUsable, top: rows.find((row) => filledCells(row).length > 0) },
    ];
  });
  checkChoices(
    choices,
    analyzed.flatMap(({ columns }) => columns),
  );
  const [first] = analyzed;
  if (first?.top !== undefined && !analyzed.some(({ isUsable }) => isUsable)) {
    const seen = filledCells(first.top)
      .slice(0, 12)
      .map((cell) => JSON.stringify(cell.slice(0, 30)));
    throw syntaxError(
      { file: first.name, line: first.top.line },
      `found no column of names, MAC addresses or IP addresses; the first row has ${seen.join(", ")}; see provision help import for how to assign columns`,
    );
  }
  for (const { name: file, preamble, parts, isUsable } of analyzed) {
    if (!isUsable) {
      draft.note(
        { file, line: 1 },
        "the whole table",
        lost("has no column of names, MAC addresses or IP addresses"),
      );
      continue;
    }
    for (const row of preamble) {
      const place = { file, line: row.line };
      const macs = row.cells.filter(holdsMac);
      if (macs.length > 0) draft.note(place, macs.join(" "), lost("is above the header"));
      else if (filledCells(row).length > 0)
        draft.note(place, `row ${row.line}`, irrelevant("is a title or a comment"));
    }
    const reader = new RowReader(file, draft);
    for (const { header, rows, columns } of parts) {
      reportColumns(columns, { file, line: header?.line ?? rows[0]?.line ?? 1 }, draft);
      reader.read(rows, columns);
    }
  }
}

function checkChoices(choices: readonly ColumnChoice[], columns: readonly Column[]): void {
  const missing = choices.find((choice) => !columns.some((column) => matchesChoice(column, choice)));
  if (missing === undefined) return;
  const titles = [...new Set(columns.map(({ title }) => title))].slice(0, 40);
  throw new AppError(
    "invalid",
    `there is no column ${JSON.stringify(missing.header)}; the columns are: ${titles.join(", ")}`,
  );
}

function reportColumns(
  columns: readonly Column[],
  place: { file: string; line: number },
  draft: Draft,
): void {
  const hasPort = columns.some(({ field }) => field === "relay-port");
  for (const { title, field, basis, values } of columns) {
    if (values.length === 0) continue;
    if (basis === "content")
      draft.note(place, `${title} -> ${field}`, changed("the column was recognized by its content"));
    if (field !== undefined && (field !== "switch" || hasPort)) continue;
    const isRowNumber =
      /^(?:#|n[or]\.?|index|column 1)$/i.test(title) && values.every((value) => /^#?\d+$/.test(value));
    if (isRowNumber) draft.note(place, title, irrelevant("numbers the rows"));
    else draft.note(place, title, isSecretName(title) ? secretColumn : unknownColumn);
  }
}
