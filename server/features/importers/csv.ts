import { CsvError, parse } from "csv-parse/sync";
import { splitWords } from "./draft.ts";
import type { Source } from "./includes.ts";
import { syntaxError } from "./report.ts";
import { splitSpacedLines } from "./spaced-columns.ts";
import { holdsAddress, holdsMac, isRule, type Row, type Table } from "./table-cells.ts";
import { classifyHeader } from "./table-headers.ts";
import { rowFilter } from "./table-size.ts";

const delimiters = [",", ";", "\t", "|"];

/** Markdown writes a bar inside a cell as this entity, or as `\|`. */
const barEntity = "&#124;";

/** Splits delimited text into rows. Columns that are aligned with spaces are accepted too. @throws AppError("invalid") */
export function parseCsv({ name, text: whole }: Source): Table {
  // Excel's first line `sep=;` states the delimiter.
  const stated = /^"?sep=(.)"?[,;\t]*$/im.exec(whole.split("\n", 1)[0] ?? "")?.[1];
  const text = stated === undefined ? whole : whole.replace(/.*/, "");
  const sample = text.split("\n", 100).map((line) => line.slice(0, 2000));
  const delimiter = stated ?? detectDelimiter(sample);
  if (delimiter === undefined || delimiter === " ") return { name, rows: spacedRows(name, text) };
  const quote = sample.some((line) => line.includes(`'${delimiter}'`) && /^'.*'$/.test(line)) ? "'" : '"';
  if (delimiter === quote) throw syntaxError({ file: name, line: 1 }, "a quote cannot be the separator");
  const isMarkdown = delimiter === "|" && text.split("\n").some((each) => isRule({ cells: each.split("|") }));
  const rows: Row[] = [];
  const isKept = rowFilter(name);
  let line = 1;
  try {
    parse(withoutQuotesInComments(isMarkdown ? text.replaceAll("\\|", barEntity) : text, delimiter), {
      delimiter,
      quote,
      escape: quote,
      record_delimiter: "\n",
      relax_column_count: true,
      relax_quotes: true,
      ltrim: delimiter !== "\t",
      on_record: (cells: string[]) => {
        checkSwallowedRows(cells, delimiter, { file: name, line });
        // relax_quotes keeps the quotes of a cell that is followed by spaces.
        const row = { line, cells: cells.map((cell) => /^"([^"]*)" +$/.exec(cell)?.[1] ?? cell) };
        if (isKept(row)) rows.push(row);
        line += cells.join("").split("\n").length;
        return null;
      },
    });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    const problem = error.code === "CSV_QUOTE_NOT_CLOSED" ? "a quote is not closed" : "a quote is misplaced";
    throw syntaxError({ file: name, line }, problem);
  }
  return { name, rows: isMarkdown ? rows.map(withoutMarkdown) : rows };
}

function spacedRows(name: string, text: string): Row[] {
  const isKept = rowFilter(name);
  const lines = text
    .split("\n")
    .flatMap((whole, index) => (isKept({ cells: [whole] }) ? { line: index + 1, whole } : []));
  const rows = splitSpacedLines(lines.map(({ whole }) => whole));
  return lines.map(({ line }, index) => ({ line, cells: rows[index] ?? [] }));
}

/** Removes the marks of code, bold text, links and alignment, and decodes bars and line breaks. */
function withoutMarkdown(row: Row): Row {
  const cells = row.cells.map((cell) =>
    cell
      .replace(/^:?-+:?\s*$/, (rule) => rule.replaceAll(":", "-"))
      .replaceAll(/(`|\*\*)([^`*]+)\1/g, "$2")
      .replaceAll(/\[([^[\]]+)\]\([^()]*\)/g, "$1")
      .replaceAll(/<br ?\/?>/gi, "\n")
      .replaceAll(barEntity, "|"),
  );
  return { ...row, cells };
}

/** Chooses the delimiter that yields the most headers and addresses. Returns undefined for columns that are separated by spaces. */
function detectDelimiter(sample: readonly string[]): string | undefined {
  const score = (split: (line: string) => string[]): number =>
    sample.reduce((sum, line) => {
      const cells = split(line.replaceAll('"', ""));
      const isValue = (cell: string): boolean =>
        !/[,;\t|]/.test(cell) && (holdsMac(cell) || holdsAddress(cell) || classifyHeader(cell) !== undefined);
      return sum + (cells.length < 2 ? 0 : cells.filter(isValue).length + 0.01);
    }, 0);
  const scores = delimiters.map((delimiter) => score((line) => line.split(delimiter)));
  const best = Math.max(...scores);
  const isSpaced = (line: string): boolean => {
    const words = splitWords(line);
    return (
      words.some((word) => holdsMac(word) || holdsAddress(word)) && words.some((word) => !holdsMac(word))
    );
  };
  if (best < 1 && sample.some((line) => splitWords(line).length > 1 && isSpaced(line))) return undefined;
  return delimiters[scores.indexOf(best)];
}

/** A lone quote in a comment line would open a cell that swallows the following rows. */
function withoutQuotesInComments(text: string, delimiter: string): string {
  return text.replaceAll(/^# .*/gm, (line) =>
    line.includes(delimiter) && line.split('"').length % 2 === 0 ? line.replaceAll('"', "") : line,
  );
}

function checkSwallowedRows(
  cells: readonly string[],
  delimiter: string,
  place: { file: string; line: number },
): void {
  const isRow = (line: string): boolean => {
    const parts = line.split(delimiter);
    return parts.some(holdsMac) && parts.some(holdsAddress);
  };
  if (cells.some((cell) => cell.includes("\n") && cell.split("\n").slice(1).some(isRow)))
    throw syntaxError(place, "a quote is not closed, so a cell contains the following rows");
}
