import { AppError } from "../../base/lib/errors.ts";
import { plainValue } from "../../base/lib/read-address.ts";
import { readHostName } from "../../state/model/host-name.ts";
import { readSerial } from "../../state/model/serial-number.ts";
import { type Draft, itemOf, type Machine, newMachine } from "./draft.ts";
import { linkKind } from "./links.ts";
import { isBmcName } from "./node-names.ts";
import { changed, irrelevant, lost, reasons } from "./report.ts";
import {
  cellValue,
  filledCells,
  holdsAddress,
  holdsData,
  holdsMac,
  isErrorValue,
  isPlaceholder,
  type Row,
} from "./table-cells.ts";
import type { Column } from "./table-columns.ts";
import { readIdentity, readSharedValues, type RowValues } from "./table-fields.ts";
import { expandRow, rangeOfRow } from "./table-ranges.ts";

const notMachine = irrelevant("is a heading, a total or a remark");
const commentedOut = lost("the row is commented out; remove the # to import it");
const continued = changed("the row has no name, and is read as a further NIC of the node above");

/** Converts the rows of one table to machines and groups. */
export class RowReader {
  readonly #file: string;
  readonly #draft: Draft;
  /** The machine that a row without a name continues. */
  #previous: Machine | undefined;

  constructor(file: string, draft: Draft) {
    this.#file = file;
    this.#draft = draft;
  }

  read(rows: readonly Row[], columns: readonly Column[]): void {
    const byField = Map.groupBy(
      columns.toSorted((one, other) => other.rank - one.rank),
      ({ field }) => field,
    );
    for (const row of rows) {
      if (filledCells(row).length === 0) this.#previous = undefined;
      else this.#readRow(row, byField);
    }
  }

  #readRow(row: Row, columns: ReadonlyMap<Column["field"], readonly Column[]>): void {
    const draft = this.#draft;
    const place = { file: this.#file, line: row.line };
    const first = row.cells[0]?.trim() ?? "";
    if (first.startsWith("#") && !isErrorValue(first) && !(/^#\d+$/.test(first) && holdsData(row))) {
      const addresses = row.cells
        .map((cell) => cell.replace(/^\s*#+/, ""))
        .filter((cell) => holdsMac(cell) || holdsAddress(cell));
      if (addresses.length > 0) draft.note(place, addresses.join(" "), commentedOut);
      return;
    }
    const values: RowValues = (field) =>
      (columns.get(field) ?? []).flatMap(({ index, title }) => {
        const cell = row.cells[index]?.trim() ?? "";
        // A failed lookup in the address column is an address that could not be read, not an empty cell.
        const text = field === "ip" && isErrorValue(cell) ? cell : cellValue(cell);
        return text === "" ? [] : [{ text, title }];
      });
    const name = plainValue(values("name")[0]?.text ?? "");
    if (name.startsWith("@")) {
      const group = draft.group(name.slice(1), place);
      if (group !== undefined) readSharedValues(group, values, place, draft);
      return;
    }
    if (!describesMachine(row, name, values)) {
      this.#previous = undefined;
      const nameCell = row.cells[columns.get("name")?.[0]?.index ?? -1] ?? "";
      const hasPlaceholderName = isPlaceholder(nameCell) && row.cells.some((cell) => cellValue(cell) !== "");
      // A heading or a remark fills one cell. A row with several values describes something.
      const isText =
        new Set(
          filledCells(row)
            .map((cell) => cellValue(cell))
            .filter(Boolean),
        ).size < 2 && !hasPlaceholderName;
      const isHarmless =
        !holdsData(row) &&
        (isText || isTotal(row)) &&
        !/^[\w.-]*\d$/.test(name.replaceAll(" ", filledCells(row).length > 1 ? "" : " "));
      return draft.note(
        place,
        `row ${row.line}`,
        isHarmless ? notMachine : lost("has no usable name, MAC address or IP address"),
      );
    }
    const machine = newMachine(place, name);
    if (first.startsWith("'") || values("machine-id").length > 0) machine.isNode = true;
    readSharedValues(machine, values, place, draft);
    for (const { text, title } of values("other-address"))
      draft.note(place, itemOf(machine, `${title} ${text}`), reasons.secondAddress);
    const range = rangeOfRow(name, values);
    if (range === undefined) this.#addMachine(machine, values);
    else this.#addRange(machine, range, values);
  }

  #addMachine(machine: Machine, values: RowValues): void {
    const draft = this.#draft;
    const nic = values("interface")[0]?.text ?? "";
    const [mac, address] = [values("mac")[0]?.text, values("ip")[0]?.text];
    const previous = this.#previous;
    const serial = values("serial")[0]?.text;
    const isSameSerial =
      serial === undefined ||
      (previous?.serial !== undefined && readSerial(serial).value === previous.serial);
    const isFurtherNic = isSameSerial && (nic !== "" || address === undefined || address === previous?.ip);
    if (machine.name === "" && previous !== undefined && previous.name !== "" && isFurtherNic) {
      machine.name = previous.name;
      draft.note(machine.place, itemOf(machine, mac ?? address ?? nic), continued);
    } else this.#previous = machine;
    if (isBmcName(nic)) machine.bmc = { address, mac, user: values("bmc-user")[0]?.text };
    else if (linkKind("", nic) === "infiniband")
      draft.note(
        machine.place,
        itemOf(machine, `${nic} ${address ?? ""}`),
        lost("InfiniBand rows are not imported; define the interface under settings.infiniband"),
      );
    else readIdentity(machine, values, draft);
    draft.add(machine);
  }

  #addRange(template: Machine, range: string, values: RowValues): void {
    this.#previous = undefined;
    for (const { name, values: own } of this.#expand(template, range, values)) {
      const machine = { ...template, name, macs: [], clientIds: [], bmc: {} };
      readIdentity(machine, own, this.#draft);
      this.#draft.add(machine);
    }
  }

  #expand(template: Machine, range: string, values: RowValues): ReturnType<typeof expandRow> {
    try {
      return expandRow(range, values, (text, why) =>
        this.#draft.note(template.place, itemOf(template, text), lost(why)),
      );
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      this.#draft.note(template.place, template.name, lost(error.message));
      return [];
    }
  }
}

function isTotal({ cells }: Row): boolean {
  return cells.some((cell) => /^\s*(?:(?:sub|grand )?totals?|sum(?:me)?|count|gesamt)\b(?![-.])/i.test(cell));
}

/** Returns true for a heading or a sentence in the column of serial numbers. */
function isRemark(text: string): boolean {
  if (/^(?:rack|row|pallet|box|page) ?\d+\b/i.test(text)) return true;
  return /\s/.test(text) && /[a-z]{2}/.test(text) && readSerial(text).error?.includes("placeholder") !== true;
}

function describesMachine(row: Row, name: string, values: RowValues): boolean {
  const identifiers = (["mac", "ip", "uuid", "client-id"] as const).flatMap(values).map(({ text }) => text);
  const hasIdentity = identifiers.some(
    (text) => holdsMac(text) || holdsAddress(text) || /^(?:[\da-f:-]{12,}|text:.*)$/i.test(text),
  );
  if (hasIdentity) return true;
  if (isTotal(row)) return false;
  const serial = values("serial")[0]?.text;
  if (serial !== undefined && !isRemark(serial)) return true;
  if (name === "") return false;
  return (
    name.includes("[") ||
    readHostName(name.replaceAll("_", "-")).value !== undefined ||
    (identifiers.length > 0 && /\d$/.test(name))
  );
}
