import { type Column, distinct, mostly } from "./column.ts";
import { isBmcName } from "./node-names.ts";
import { changed, isSecretName, lost } from "./report.ts";
import { cellValue, holdsMac, type Row } from "./table-cells.ts";
import { serialRanks } from "./table-headers.ts";

// A header only suggests what a column holds. These rules compare it with the cells, and with the other columns.

const notAsTitled = lost(
  "the values do not fit the header; assign the column if the header is right",
  "column",
);

/** Corrects a header that the cells below it contradict. */
export function checkByContent(column: Column): void {
  const { field, values, title } = column;
  if (values.length === 0) return;
  if (field === "bmc-address" && mostly(column, holdsMac))
    Object.assign(column, { field: "bmc-mac", basis: "content" });
  const isMislabelled =
    // A postal address has spaces and no dotted numbers.
    (field === "ip" &&
      !/ip/i.test(title) &&
      values.every((value) => /\s/.test(value) && !/\d[.:]\d/.test(value))) ||
    // A column such as "iDRAC" may have the edition of its licence.
    (column.field === "bmc-address" &&
      values.every((value) => /^[a-z ]+\d?$/i.test(value)) &&
      values.length > new Set(values).size) ||
    // A low number is the port of a switch, or selects the BMC's NIC, as xCAT's `bmcport` does.
    (field === "bmc-port" && !mostly(column, (value) => Number(value) >= 443));
  if (isMislabelled) Object.assign(column, { field: undefined, doubt: notAsTitled });
}

const otherSerial = lost(
  "another column has the machines' serial numbers; assign this one to serial to use it",
  "column",
);
const guessedSerial = changed(
  "is read as the machines' serial numbers; check that they are not those of parts",
);

/** Keeps the column with one serial number for each machine, as opposed to those of enclosures and parts. */
export function chooseSerial(columns: readonly Column[], rows: readonly Row[]): void {
  const candidates = columns.filter(({ field, values }) => field === "serial" && values.length > 0);
  const score = (column: Column): number =>
    mostly(column, (value) => /^\d{1,3}\.?$/.test(value)) ? -1 : column.rank;
  const names = columns.filter(({ field }) => field === "name" || field === "bmc-mac");
  const machines = Math.max(0, ...names.map((column) => distinct(rows, column)));
  const counts = new Map(candidates.map((column) => [column, new Set(column.values).size]));
  const countOf = (column: Column): number => counts.get(column) ?? 0;
  // If two columns have the same rank, the one with more values lists parts, unless the names or BMCs show as many machines.
  const distance = (column: Column): number => Math.abs(countOf(column) - machines);
  const fullest = Math.max(0, ...candidates.map(({ values }) => values.length));
  const isSparse = ({ values }: Column): number =>
    Number(values.length * 2 < fullest && values.length < machines);
  const [best] = candidates.toSorted(
    (one, other) =>
      isSparse(one) - isSparse(other) || score(other) - score(one) || distance(one) - distance(other),
  );
  for (const column of columns)
    if (column.field === "serial" && column !== best)
      Object.assign(column, { field: undefined, doubt: otherSerial });
  if (best?.basis === "header" && best.rank === serialRanks.unknown) best.doubt = guessedSerial;
}

const sharedNames = lost("several serial numbers share each value, so these are not host names");

/** A column such as "System" or "Node" may hold the model, or the position in a chassis. */
export function checkNames(column: Column, columns: readonly Column[], rows: readonly Row[]): void {
  const serial = columns.find(({ field }) => field === "serial");
  if (serial === undefined || column.values.length === 0) return;
  const isShared = distinct(rows, column, serial) >= distinct(rows, column) * 1.5;
  const areHostNames =
    /host/i.test(column.title) || mostly(column, (value) => /^[a-z][a-z\d.-]*\d[a-z\d.-]*$/.test(value));
  if (isShared && !areHostNames) Object.assign(column, { field: undefined, doubt: sharedNames });
}

/** In a list with one row for each NIC, any column that calls some of the NICs a BMC names the interfaces. */
export function findInterfaces(columns: readonly Column[], rows: readonly Row[]): void {
  const macs = columns.find(({ field }) => field === "mac");
  const keys = columns.filter(({ field }) => field === "serial" || field === "name");
  if (macs === undefined || !keys.some((key) => distinct(rows, key) < macs.values.length)) return;
  const nics = rows.filter(({ cells }) => cellValue(cells[macs.index]) !== "").slice(0, 500);
  const column = columns.find(({ field, title, index }) => {
    if (field !== undefined || isSecretName(title)) return false;
    const labels = nics.map(({ cells }) => cellValue(cells[index]));
    const bmcs = labels.filter((label) => label.length <= 30 && isBmcName(label));
    return bmcs.length > 0 && bmcs.length < labels.filter((label) => label !== "").length;
  });
  if (column !== undefined) Object.assign(column, { field: "interface", basis: "content" });
}

const unclearMac = lost(
  "may be the BMC's or the boot NIC's, so the machines are identified by their serial numbers; assign it to bmc-mac or mac",
  "column",
);
const guessedBoot = changed(
  "is read as the node's own; if it is the BMC's, assign it to bmc-mac or bmc-address",
  "column",
);

/** Some sites mean the boot network by "management", and others the BMC. A wrong boot MAC address keeps a machine from booting. */
export function checkManagementPorts(columns: readonly Column[]): void {
  const has = (field: Column["field"]): boolean =>
    columns.some((column) => column.field === field && column.values.length > 0);
  const hasOtherMacs = columns.some(({ field, rank }) => field === "mac" && rank > 0);
  for (const column of columns.filter(({ rank, basis }) => rank === 0 && basis === "header")) {
    if (column.field === "ip" && !has("bmc-address")) column.doubt = guessedBoot;
    if (column.field !== "mac") continue;
    if (hasOtherMacs) column.field = "other-address";
    else if (has("bmc-mac")) continue;
    else if (has("serial")) Object.assign(column, { field: undefined, doubt: unclearMac });
    else column.doubt = guessedBoot;
  }
}

/** A password whose header names no owner is the BMC's only in a list of BMCs or of new machines. */
export function checkPasswords(columns: readonly Column[]): void {
  const isOfBmc =
    !columns.some(({ field, rank }) => field === "bmc-password" && rank > 0) &&
    columns.some(({ field }) => field === "serial" || field === "bmc-mac" || field === "bmc-address");
  for (const column of columns)
    if (column.field === "bmc-password" && column.basis === "header" && column.rank === 0 && !isOfBmc)
      column.field = undefined;
}
