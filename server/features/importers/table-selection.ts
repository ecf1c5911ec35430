import { AppError } from "../../base/lib/errors.ts";
import { plainValue } from "../../base/lib/read-address.ts";
import type { RowCondition } from "./formats.ts";
import { isSecretName } from "./report.ts";
import { cellValue, filledCells, type Row } from "./table-cells.ts";
import { type Column, matchesChoice } from "./column.ts";

/** Selects the rows of tables by the values of their columns. */
export class RowSelection {
  readonly #conditions: readonly RowCondition[];
  /** The values that each condition has been compared with. A condition is absent until a table has its column. */
  readonly #seen = new Map<RowCondition, Set<string>>();

  constructor(conditions: readonly RowCondition[]) {
    this.#conditions = conditions;
  }

  /** Returns the headers of the conditions that these columns lack. */
  missingIn(columns: readonly Column[]): string[] {
    return this.#conditions
      .filter((condition) => !columns.some((column) => matchesChoice(column, condition)))
      .map(({ header }) => header);
  }

  uses(column: Column): boolean {
    return this.#conditions.some((condition) => matchesChoice(column, condition));
  }

  /** Returns true if a condition compares this column with characters beyond ASCII, which no undecodable cell can match. */
  needsAccents(column: Column): boolean {
    return this.#conditions.some(
      (condition) => matchesChoice(column, condition) && /\P{ASCII}/u.test(condition.pattern),
    );
  }

  /** Returns the rows that do not meet the conditions. A row needs one of the wanted values of each column, and no unwanted value. */
  rejected(rows: readonly Row[], columns: readonly Column[]): Set<Row> {
    const byColumn = Map.groupBy(this.#conditions, (condition) =>
      columns.find((column) => matchesChoice(column, condition)),
    );
    const tests = [...byColumn].flatMap(([column, conditions]) =>
      column === undefined ? [] : { column, conditions },
    );
    for (const { column, conditions } of tests)
      for (const condition of conditions) {
        const isSecret = isSecretName(column.title) || column.field === "bmc-password";
        if (isSecret)
          throw new AppError(
            "invalid",
            `cannot select rows: the column ${JSON.stringify(column.title)} has secrets`,
          );
        const seen = this.#seen.get(condition) ?? new Set();
        for (const value of column.values) seen.add(value);
        this.#seen.set(condition, seen);
      }
    const keys = columns.filter(({ field }) => field === "serial" || field === "name");
    const rejected = new Set<Row>();
    let previous: { row: Row; isSelected: boolean } | undefined;
    for (const row of rows) {
      const cellOf = ({ index }: Column, { cells }: Row = row): string => cellValue(cells[index]);
      if (filledCells(row).length === 0) previous = undefined;
      // The row of a group defines values for the nodes that are selected.
      if (filledCells(row).length === 0 || keys.some((column) => cellOf(column).startsWith("@"))) continue;
      const above = previous?.row;
      const continues =
        above !== undefined &&
        keys.length > 0 &&
        (keys.every((column) => ["", cellOf(column, above)].includes(cellOf(column))) ||
          isIndented(row, above)) &&
        tests.every(({ column }) => cellOf(column) === "");
      if (!continues)
        previous = {
          row,
          isSelected: tests.every(({ column, conditions }) => meets(cellOf(column), conditions)),
        };
      if (previous?.isSelected === false) rejected.add(row);
    }
    return rejected;
  }

  /** @throws AppError("invalid") if no table has the column of a condition, or no row has a wanted value */
  check(titles: readonly string[]): void {
    for (const condition of this.#conditions) {
      const [values, name] = [this.#seen.get(condition), JSON.stringify(condition.header)];
      if (values === undefined)
        throw new AppError(
          "invalid",
          titles.length === 0
            ? "cannot select rows: none of the files is a table"
            : `cannot select rows: there is no column ${name}; the columns are: ${titles.slice(0, 40).join(", ")}`,
        );
      if (condition.isNegated || ["", ...values].some((value) => matches(value, condition.pattern))) continue;
      const some = [...values].slice(0, 12).map((value) => JSON.stringify(value.slice(0, 60)));
      throw new AppError(
        "invalid",
        `cannot select rows: no row has ${JSON.stringify(condition.pattern)} in the column ${name}; it has ${some.join(", ") || "no values"}${values.size > some.length ? " and more" : ""}`,
      );
    }
  }
}

/** Returns true for a row that starts further right than the row above it, like the further serial numbers of one item of an order. */
function isIndented(row: Row, above: Row): boolean {
  const start = row.cells.findIndex((cell) => cell.trim() !== "");
  return filledCells({ ...above, cells: above.cells.slice(0, start) }).length > 1;
}

function meets(cell: string, conditions: readonly RowCondition[]): boolean {
  const wanted = conditions.filter(({ isNegated }) => !isNegated);
  return (
    (wanted.length === 0 || wanted.some(({ pattern }) => matches(cell, pattern))) &&
    !conditions.some(({ pattern, isNegated }) => isNegated && matches(cell, pattern))
  );
}

/** Compares without regard to case. `*` in the pattern stands for any text. */
function matches(cell: string, pattern: string): boolean {
  const plain = (text: string): string => plainValue(text).toLowerCase().replaceAll(/\s+/g, " ");
  const text = plain(cell);
  const [first = "", ...parts] = plain(pattern).split("*");
  const last = parts.pop();
  if (last === undefined || !text.startsWith(first)) return last === undefined && text === first;
  let at = first.length;
  for (const part of parts) {
    const found = text.indexOf(part, at);
    if (found === -1) return false;
    at = found + part.length;
  }
  return text.slice(at).endsWith(last);
}
