import { readHostName } from "../../state/model/host-name.ts";
import type { ColumnChoice } from "./formats.ts";
import { cellValue, holdsAddress, holdsMac } from "./table-cells.ts";
import { classifyHeader, type HeaderMeaning, headerKey } from "./table-headers.ts";
import type { Section } from "./table-sections.ts";

export type Column = {
  index: number;
  /** The header, or `column 3` if there is none. */
  title: string;
  field: HeaderMeaning["field"] | undefined;
  rank: number;
  /** `choice`: the user assigned the field. */
  basis: "choice" | "header" | "content";
  /** The cells that have a value. */
  values: readonly string[];
};

export const widestTable = 1000;

export function matchesChoice({ index, title }: Column, { header }: ColumnChoice): boolean {
  return (
    header === String(index + 1) ||
    header === title ||
    (headerKey(header) !== "" && headerKey(header) === headerKey(title))
  );
}

/** Decides what each column holds: by the user's choice, then by its header, then by its content. */
export function assignColumns({ header, rows }: Section, choices: readonly ColumnChoice[]): Column[] {
  const values: string[][] = (header?.cells ?? []).slice(0, widestTable).map(() => []);
  for (const { cells } of rows) {
    if (/^#\s/.test(cells[0] ?? "")) continue;
    for (const [index, cell] of cells.slice(0, widestTable).entries()) {
      const column = (values[index] ??= []);
      const value = cellValue(cell);
      if (value !== "") column.push(value);
    }
  }
  const chosenFields = new Set<string | undefined>(choices.map(({ field }) => field));
  const columns = values.map((cells, index): Column => {
    const text = header?.cells[index]?.trim() ?? "";
    const column: Column = {
      index,
      title: text || `column ${index + 1}`,
      field: undefined,
      rank: 0,
      basis: "header",
      values: cells,
    };
    const choice = choices.find((each) => matchesChoice(column, each));
    if (choice !== undefined) return { ...column, field: choice.field, basis: "choice" };
    const meaning = classifyHeader(text);
    // In some countries, "S/N" and "Serial No." are the numbers of the rows.
    if (
      meaning?.field === "serial" &&
      Number(cells[0]) === 1 &&
      cells.every((cell) => /^\d{1,5}\.?$/.test(cell))
    )
      return column;
    return chosenFields.has(meaning?.field) ? column : { ...column, ...meaning };
  });
  for (const field of ["mac", "ip"] as const) if (!chosenFields.has(field)) findByContent(columns, field);
  const has = (field: Column["field"]): boolean => columns.some((column) => column.field === field);
  if (
    !has("name") &&
    !chosenFields.has("name") &&
    !columns.some(({ basis, field }) => basis === "header" && field !== undefined)
  )
    findNames(columns);
  for (const column of columns) {
    if (
      column.basis === "header" &&
      has("switch") &&
      !has("relay-port") &&
      headerKey(column.title) === "port"
    )
      column.field = "relay-port";
  }
  // In a table of BMCs, such as xCAT's `ipmi`, the user is that of the BMC.
  if (has("bmc-address") && !has("bmc-user") && !has("mac") && !has("ip"))
    for (const column of columns)
      if (column.basis === "header" && /^user(?:name)?$/.test(headerKey(column.title)))
        column.field = "bmc-user";
  keepBest(columns, "name", undefined);
  keepBest(columns, "serial", undefined);
  keepBest(columns, "ip", "other-address");
  // The MAC of a "management" port is the BMC's if the node has other MACs.
  if (columns.some(({ field, rank }) => field === "mac" && rank > 0))
    for (const column of columns)
      if (column.field === "mac" && column.rank === 0) column.field = "other-address";
  return columns;
}

function mostly({ values }: Column, test: (value: string) => boolean): boolean {
  const sample = values.slice(0, 100);
  return sample.filter(test).length * 2 > sample.length;
}

/** Content corrects a misleading header ("Address" over MACs, "Host" over addresses), and identifies columns such as "eth0". */
function findByContent(columns: readonly Column[], field: "mac" | "ip"): void {
  const isMissing = !columns.some((column) => column.field === field && column.values.length > 0);
  for (const column of columns) {
    if (
      column.basis === "choice" ||
      column.field === field ||
      !mostly(column, field === "mac" ? holdsMac : holdsAddress)
    )
      continue;
    const isNic = /^(?:eth|em|en[ops]|nic|lan|port|pxe)/i.test(column.title);
    const isMislabelled = column.field === "name" || column.field === "ip" || column.field === "mac";
    const isCandidate = column.field === undefined || column.field === "interface";
    const isOther = /gateway|\bgw\b|dns|router|mask|subnet|network|switch|pdu|serial|pass|key/i.test(
      column.title,
    );
    if (isMislabelled || (isCandidate && !isOther && (isMissing || (isNic && field === "mac"))))
      Object.assign(column, { field, rank: 1, basis: "content" });
  }
}

function findNames(columns: readonly Column[]): void {
  const isName = (value: string): boolean =>
    /^[a-z]/i.test(value) && (value.includes("[") || readHostName(value).value !== undefined);
  const candidates = columns.filter(
    (column) => column.field === undefined && !/pass|pwd/i.test(column.title) && mostly(column, isName),
  );
  const distinct = candidates.map(({ values }) => new Set(values).size);
  const column = candidates[distinct.indexOf(Math.max(...distinct))];
  if (column !== undefined) Object.assign(column, { field: "name", basis: "content" });
}

function keepBest(
  columns: readonly Column[],
  field: "name" | "ip" | "serial",
  others: Column["field"],
): void {
  const score = (column: Column): number => {
    if (column.values.length === 0) return -2;
    return field === "name" && mostly(column, (value) => /^\d+$/.test(value)) ? -1 : column.rank;
  };
  const [, ...rest] = columns
    .filter((column) => column.field === field)
    .sort((one, other) => score(other) - score(one));
  for (const column of rest) column.field = others;
}
