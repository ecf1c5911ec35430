import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit } from "../../base/lib/limits.ts";
import { checkRepeatedHeader, questionsAbout, UnclearColumns } from "./column-questions.ts";
import { type Column, matchesChoice, widestTable } from "./column.ts";
import type { Draft } from "./draft.ts";
import type { ColumnChoice, ColumnField } from "./formats.ts";
import { changed, irrelevant, isSecretName, lost, reasons, syntaxError } from "./report.ts";
import { filledCells, holdsAddress, holdsMac, type Row, type Table } from "./table-cells.ts";
import { assignColumns } from "./table-columns.ts";
import { RowReader } from "./table-rows.ts";
import { splitSections } from "./table-sections.ts";
import type { RowSelection } from "./table-selection.ts";
import { splitSideBySide, withLabelsAsColumns, withLabelsOnTop } from "./table-shapes.ts";

/** Which column of a table was taken for which field. `column` counts from 1, and `repeated` marks a header that another column has too. */
export type TableUse = {
  file: string;
  columns: { column: number; title: string; field: ColumnField; basis: Column["basis"]; repeated?: true }[];
};

const unknownColumn = lost(
  "this column was not recognized; see provision help import for how to assign or ignore it",
);
const secretColumn = lost(
  "passwords are not imported; if these are the BMCs', assign the column to bmc-password",
  "column",
);
const notSelected = irrelevant("is not selected", "where");
const unclassified = lost(
  "has only a serial number, so no condition can select it; fill in its other cells",
  "where",
);
const notFiltered = changed(
  "this table has no such column, so the condition does not restrict its rows",
  "where",
);

/** Removes the name of this table from a choice of the form `FILE:HEADER`. */
function within(file: string, { field, header }: ColumnChoice): ColumnChoice {
  return { field, header: header.startsWith(`${file}:`) ? header.slice(file.length + 1) : header };
}

function analyze(tables: readonly Table[], all: readonly ColumnChoice[], selection: RowSelection) {
  return tables.flatMap(({ name, rows, fields }) => {
    const choices = all
      .map((choice) => within(name, choice))
      .filter(({ header }) => !tables.some((other) => header.startsWith(`${other.name}:`)));
    if (!rows.some((row) => filledCells(row).length > 0)) return [];
    const { preamble, sections } = splitSections(withLabelsOnTop(rows), choices);
    const parts = sections.flatMap(splitSideBySide).map((given) => {
      const section = withLabelsAsColumns(given, choices);
      const columns = assignColumns(section, choices, fields);
      const rejected = selection.rejected(section.rows, columns);
      const selected = section.rows.filter((row) => !rejected.has(row));
      if (rejected.size === 0 || selected.every((row) => filledCells(row).length === 0))
        return { ...section, columns, rejected };
      return {
        ...section,
        columns: assignColumns({ ...section, rows: selected }, choices, fields),
        rejected,
      };
    });
    const columns = parts.flatMap((part) => part.columns);
    const isUsable = columns.some(({ field }) => ["name", "mac", "ip", "serial"].includes(field ?? ""));
    return [
      { name, preamble, parts, columns, isUsable, top: rows.find((row) => filledCells(row).length > 0) },
    ];
  });
}

/**
 * Imports CSV files and the sheets of workbooks, and returns the titles of all columns and the use of each table. `areAlone` is true if
 * the import has no other files. @throws AppError("invalid") if no table has a usable column
 */
export function importTables(
  tables: readonly Table[],
  draft: Draft,
  selection: RowSelection,
  areAlone: boolean,
): { titles: string[]; uses: TableUse[] } {
  for (const { name: file, omitted = [] } of tables)
    for (const { line, what, reason } of omitted) draft.note({ file, line }, what, reason);
  const trial = analyze(tables, draft.choices, selection);
  const all = trial.flatMap(({ columns }) => columns);
  const titles = [...new Set(all.map(({ title }) => title))];
  // A choice that names a variable of another file must not keep the tables from using their own columns.
  const choices = draft.choices.filter((choice) =>
    trial.some(({ name, columns }) => columns.some((column) => matchesChoice(column, within(name, choice)))),
  );
  for (const choice of choices) draft.usedChoices.add(choice);
  if (areAlone) checkChoices(draft, titles);
  const analyzed = choices.length === draft.choices.length ? trial : analyze(tables, choices, selection);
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
  const questions = analyzed
    .filter(({ isUsable }) => isUsable)
    .flatMap(({ name: file, parts }) =>
      parts.flatMap(({ header, rows, columns }) => {
        const place = { file, line: header?.line ?? rows[0]?.line ?? 1 };
        for (const choice of choices) checkRepeatedHeader(within(file, choice), columns, place);
        const open = columns.filter(({ isPresumed }) => draft.canAsk || isPresumed !== true);
        return questionsAbout(open, place, analyzed.length === 1);
      }),
    );
  // A table may repeat its header on each page.
  const unique = [...Map.groupBy(questions, ({ header }) => header).values()].flatMap((same) =>
    same.slice(0, 1),
  );
  if (unique.length > 0) throw new UnclearColumns(unique);
  const uses: TableUse[] = [];
  for (const { name: file, preamble, parts, isUsable } of analyzed) {
    if (!isUsable) {
      draft.note(
        { file, line: 1 },
        "the whole table",
        lost("has no column of names, MAC addresses or IP addresses"),
      );
      continue;
    }
    reportPreamble(preamble, file, draft);
    const reader = new RowReader(file, draft);
    const used: TableUse["columns"] = [];
    for (const { header, rows, columns: found, rejected } of parts) {
      const place = { file, line: header?.line ?? rows[0]?.line ?? 1 };
      const columns = draft.readsSecrets ? found : found.map((column) => withoutPassword(column));
      reportColumns(
        columns.filter((column) => column.field !== undefined || !selection.uses(column)),
        place,
        draft,
      );
      for (const { index, title } of columns.filter((column) => selection.needsAccents(column)))
        for (const { line, cells } of rows)
          draft.checkDecoded(cells[index], { file, line }, `a value in the column ${JSON.stringify(title)}`);
      for (const title of selection.missingIn(columns)) draft.note(place, title, notFiltered);
      const serials = columns.find((column) => column.field === "serial" && !selection.uses(column));
      for (const row of rejected) {
        const isBare = filledCells(row).length === 1 && /\d/.test(row.cells[serials?.index ?? -1] ?? "");
        draft.note({ file, line: row.line }, `row ${row.line}`, isBare ? unclassified : notSelected);
      }
      used.push(...usedColumns(columns));
      const wide = rows.find(({ cells }) => cells.slice(widestTable).some((cell) => cell.trim() !== ""));
      if (wide !== undefined)
        draft.note(
          { file, line: wide.line },
          "further columns",
          lost(`the table ${exceedsLimit(widestTable, "columns")}`),
        );
      reader.read(rows, columns, rejected);
    }
    const byUse = new Map(used.map((each) => [`${each.column} ${each.field} ${each.title}`, each]));
    uses.push({ file, columns: [...byUse.values()] });
  }
  return { titles, uses };
}

/** A column that the user has assigned is imported, because that is a request too. */
function withoutPassword(column: Column): Column {
  return column.field === "bmc-password" && column.basis !== "choice"
    ? { ...column, field: undefined, doubt: reasons.bmcPassword }
    : column;
}

function usedColumns(columns: readonly Column[]): TableUse["columns"] {
  return columns.flatMap(({ index, title, field, basis, values }) =>
    field === undefined || field === "other-address" || field === "ignore" || values.length === 0
      ? []
      : {
          column: index + 1,
          title,
          field,
          basis,
          ...(isRepeated(title, index, columns) ? { repeated: true as const } : {}),
        },
  );
}

function isRepeated(title: string, index: number, columns: readonly Column[]): boolean {
  return columns.some((other) => other.index !== index && other.title === title);
}

function reportPreamble(rows: readonly Row[], file: string, draft: Draft): void {
  for (const row of rows) {
    const place = { file, line: row.line };
    // A title may have an address too, but hardly a numbered host name beside it.
    const hasName = row.cells.some((cell) => /^[a-z][\w.-]*\d$/i.test(cell.trim()));
    const found = row.cells.filter((cell) => holdsMac(cell) || (hasName && holdsAddress(cell)));
    if (found.length > 0) draft.note(place, found.join(" "), lost("is above the header"));
    else if (filledCells(row).length > 0)
      draft.note(place, `row ${row.line}`, irrelevant("is a title or a comment"));
  }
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
  for (const { index, title: header, field, basis, values, doubt } of columns) {
    if (values.length === 0) continue;
    const title = isRepeated(header, index, columns) ? `${header} (column ${index + 1})` : header;
    if (doubt !== undefined) draft.note(place, title, doubt);
    if (basis === "content" && field !== undefined)
      draft.note(place, `${title} -> ${field}`, changed("the column was recognized by its content"));
    if (doubt !== undefined) continue;
    if (field !== undefined && (field !== "switch" || hasPort)) continue;
    const isRowNumber =
      /^(?:#|n[or]\.?|index|s\/?n|serial n[or]\.?|column 1)$/i.test(title) &&
      values.every((value) => /^#?\d+$/.test(value));
    if (isRowNumber) draft.note(place, title, irrelevant("numbers the rows"));
    else draft.note(place, title, isSecretName(title) ? secretColumn : unknownColumn);
  }
}
