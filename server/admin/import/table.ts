import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit } from "../../base/lib/limits.ts";
import type { Draft } from "./draft.ts";
import type { ColumnChoice } from "./formats.ts";
import { changed, irrelevant, isSecretName, lost, syntaxError } from "./report.ts";
import { filledCells, holdsAddress, holdsMac, type Table } from "./table-cells.ts";
import { assignColumns, type Column, matchesChoice, widestTable } from "./table-columns.ts";
import { RowReader } from "./table-rows.ts";
import { splitSections } from "./table-sections.ts";

const unknownColumn = lost(
  "this column was not recognized; see provision help import for how to assign or ignore it",
);
const secretColumn = lost("passwords are not imported");

function analyze(tables: readonly Table[], choices: readonly ColumnChoice[]) {
  return tables.flatMap(({ name, rows }) => {
    if (!rows.some((row) => filledCells(row).length > 0)) return [];
    const { preamble, sections } = splitSections(rows, choices);
    const parts = sections.map((section) => ({ ...section, columns: assignColumns(section, choices) }));
    const columns = parts.flatMap((part) => part.columns);
    const isUsable = columns.some(({ field }) => ["name", "mac", "ip", "serial"].includes(field ?? ""));
    return [
      { name, preamble, parts, columns, isUsable, top: rows.find((row) => filledCells(row).length > 0) },
    ];
  });
}

/**
 * Imports CSV files and the sheets of workbooks, and returns the titles of their columns. `areAlone` is true if the import has no
 * other files. @throws AppError("invalid") if no table has a usable column
 */
export function importTables(tables: readonly Table[], draft: Draft, areAlone: boolean): string[] {
  const trial = analyze(tables, draft.choices);
  const all = trial.flatMap(({ columns }) => columns);
  const titles = [...new Set(all.map(({ title }) => title))];
  // A choice that names a variable of another file must not keep the tables from using their own columns.
  const choices = draft.choices.filter((choice) => all.some((column) => matchesChoice(column, choice)));
  for (const choice of choices) draft.usedChoices.add(choice);
  if (areAlone) checkChoices(draft, titles);
  const analyzed = choices.length === draft.choices.length ? trial : analyze(tables, choices);
  const [first] = analyzed;
  if (first?.top !== undefined && !analyzed.some(({ isUsable }) => isUsable)) {
    const seen = filledCells(first.top)
      .slice(0, 12)
      .map((cell) => JSON.stringify(cell.slice(0, 30)));
    throw syntaxError(
      { file: first.name, line: first.top.line },
      `found no column of names, MAC addresses or IP addresses, and none of serial numbers; the first row has ${seen.join(", ")}; see provision help import for how to assign columns`,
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
      // A title may have an address too, but hardly a numbered host name beside it.
      const hasName = row.cells.some((cell) => /^[a-z][\w.-]*\d$/i.test(cell.trim()));
      const found = row.cells.filter((cell) => holdsMac(cell) || (hasName && holdsAddress(cell)));
      if (found.length > 0) draft.note(place, found.join(" "), lost("is above the header"));
      else if (filledCells(row).length > 0)
        draft.note(place, `row ${row.line}`, irrelevant("is a title or a comment"));
    }
    const reader = new RowReader(file, draft);
    for (const { header, rows, columns } of parts) {
      reportColumns(columns, { file, line: header?.line ?? rows[0]?.line ?? 1 }, draft);
      const wide = rows.find(({ cells }) => cells.slice(widestTable).some((cell) => cell.trim() !== ""));
      if (wide !== undefined)
        draft.note(
          { file, line: wide.line },
          "further columns",
          lost(`the table ${exceedsLimit(widestTable, "columns")}`),
        );
      reader.read(rows, columns);
    }
  }
  return titles;
}

/** @throws AppError("invalid") if the user has assigned a field to a column or variable that no file has */
export function checkChoices({ choices, usedChoices }: Draft, titles: readonly string[]): void {
  const missing = choices.find((choice) => !usedChoices.has(choice));
  if (missing === undefined) return;
  const name = JSON.stringify(missing.header);
  throw new AppError(
    "invalid",
    titles.length === 0
      ? `no file is a table, and no host has a variable ${name}`
      : `there is no column ${name}; the columns are: ${titles.slice(0, 40).join(", ")}`,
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
      /^(?:#|n[or]\.?|index|s\/?n|serial n[or]\.?|column 1)$/i.test(title) &&
      values.every((value) => /^#?\d+$/.test(value));
    if (isRowNumber) draft.note(place, title, irrelevant("numbers the rows"));
    else draft.note(place, title, isSecretName(title) ? secretColumn : unknownColumn);
  }
}
