import { AppError } from "../../base/lib/errors.ts";
import { plainValue, readIpv4 } from "../../base/lib/read-address.ts";
import { readHostName } from "../../state/model/host-name.ts";
import { readSerial } from "../../state/model/serial-number.ts";
import { type Draft, itemOf, type Machine, newMachine } from "./draft.ts";
import { linkKind } from "./links.ts";
import { hasOtherBmc } from "./merge-machines.ts";
import { isBmcName } from "./node-names.ts";
import { changed, irrelevant, lost, type Place, reasons } from "./report.ts";
import type { SerialCell } from "./serial-cells.ts";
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
import type { Column } from "./column.ts";
import { readIdentity, readSharedValues, type RowValues } from "./table-fields.ts";
import { expandRow, rangeOfRow } from "./table-ranges.ts";
import { SerialColumn } from "./table-serials.ts";

const notMachine = irrelevant("is a heading, a total or a remark");
const commentedOut = lost("the row is commented out; remove the # to import it");
const continued = changed("the row has no name, and is read as a further NIC of the node above");
const repeated = lost("repeats an earlier row; if it stands for another machine, correct its serial number");
const accessory = changed(
  "does not seem to be a server, but is imported as a node; select the rows of the servers",
  "where",
);

const unusedFields: ReadonlySet<Column["field"]> = new Set(["ignore", "other-address"] as const);

/** Converts the rows of one table to machines and groups. */
export class RowReader {
  readonly #file: string;
  readonly #draft: Draft;
  /** The machine that a row without a name continues. */
  #previous: Machine | undefined;
  /** The labels of the NICs that this machine has so far. */
  readonly #nics = new Set<string>();
  /** True if each row with a serial number is followed by rows without one, which then belong to the same machine. */
  #hasBlocks = false;
  /** The text of the rows that have a serial number. */
  readonly #seen = new Set<string>();
  /** True if most rows repeat a serial number. Two equal parts of a machine then have equal rows. */
  #listsParts = false;
  #columns: readonly Column[] = [];
  #serials: SerialColumn;
  /** The chassis and the position of the last machine, in a list of chassis with several machines. */
  #sled = { chassis: "", position: "" };

  constructor(file: string, draft: Draft) {
    this.#file = file;
    this.#draft = draft;
    this.#serials = new SerialColumn(undefined, draft);
  }

  /** Reads the rows under one header. The rows in `rejected` are skipped. */
  read(rows: readonly Row[], columns: readonly Column[], rejected: ReadonlySet<Row>): void {
    const serials = columns.find(({ field }) => field === "serial");
    this.#serials = new SerialColumn(serials, this.#draft);
    this.#columns = columns;
    this.#listsParts = (serials?.values.length ?? 0) > 2 * new Set(serials?.values).size;
    this.#hasBlocks = serials !== undefined && (serials.sleds !== undefined || hasBlocks(rows, serials));
    const byField = Map.groupBy(
      columns.toSorted((one, other) => other.rank - one.rank),
      ({ field }) => field,
    );
    for (const row of rows) {
      if (filledCells(row).length === 0 || rejected.has(row)) this.#previous = undefined;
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
        return text === "" ? [] : [{ text, title, isLiteral: cell.startsWith("'") }];
      });
    const name = plainValue(values("name")[0]?.text ?? "");
    if (name.startsWith("@")) {
      const group = draft.groupOfRow(name.slice(1), place);
      this.#checkDecoded(row, place);
      if (group !== undefined) readSharedValues(group, values, place, draft);
      return;
    }
    const sleds = columns.get("serial")?.[0]?.sleds;
    if (
      sleds !== undefined &&
      !name.includes("[") &&
      !isTotal(row) &&
      (holdsData(row) ||
        describesMachine(row, name, values, undefined) ||
        (cellValue(row.cells[sleds.index]) !== "" && filledCells(row).length > 1))
    )
      return this.#addSled(cellValue(row.cells[sleds.index]), values, place);
    const serial = this.#serials.read(values);
    const isAlone =
      filledCells(row).length === 1 &&
      this.#columns.some(({ field, values: cells }) => field !== "serial" && cells.length > 0);
    // A word that is alone in its row is a heading.
    const isHeading =
      serial?.isText === true || (isAlone && serial?.serials.length === 0 && !/\d/.test(row.cells.join("")));
    const isPart = this.#hasBlocks && serial === undefined && this.#previous !== undefined && !isTotal(row);
    if (!isPart && !describesMachine(row, name, values, isHeading ? undefined : serial)) {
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
      if (!isHarmless) this.#checkDecoded(row, place);
      return draft.note(
        place,
        `row ${row.line}`,
        isHarmless ? notMachine : lost("has no usable name, MAC address or IP address"),
      );
    }
    this.#checkDecoded(row, place);
    const isNode = first.startsWith("'") || values("machine-id").length > 0 || undefined;
    const range = rangeOfRow(name, values);
    if (range !== undefined)
      return this.#addRange({ ...this.#machineOf(values, place), isNode }, range, values);
    for (const own of this.#serials.machinesOf(values, place)) {
      const machine = {
        ...this.#machineOf(own, place),
        isNode,
        isDelivered: serial !== undefined || undefined,
      };
      this.#addMachine(machine, own);
      this.#checkRow(machine, row);
    }
  }

  #checkDecoded({ cells }: Row, place: Place): void {
    for (const { field, index, title } of this.#columns)
      if (field !== undefined && !unusedFields.has(field))
        this.#draft.checkDecoded(cells[index], place, `a value in the column ${JSON.stringify(title)}`);
  }

  /** Adds a machine without the serial number of its chassis. A row with the same position, or with none, has a further NIC. */
  #addSled(position: string, values: RowValues, place: Place): void {
    const chassis = values("serial")[0]?.text ?? this.#sled.chassis;
    const isNew = chassis !== this.#sled.chassis || (position !== "" && position !== this.#sled.position);
    if (isNew) [this.#sled, this.#previous] = [{ chassis, position }, undefined];
    const own: RowValues = (field) => (field === "serial" ? [] : values(field));
    this.#addMachine({ ...this.#machineOf(own, place), isDelivered: isNew || undefined }, own);
  }

  #machineOf(values: RowValues, place: Place): Machine {
    const machine = newMachine(place, plainValue(values("name")[0]?.text ?? ""));
    readSharedValues(machine, values, place, this.#draft);
    const address = readIpv4(values("ip")[0]?.text ?? "").value;
    for (const { text, title } of values("other-address"))
      if (address === undefined || readIpv4(text).value !== address)
        this.#draft.note(
          place,
          itemOf(machine, `${title} ${text}`),
          text.includes("::") ? reasons.ipv6 : reasons.secondAddress,
        );
    return machine;
  }

  /** Reports a row that is read as a machine, but may not be the one that its author meant. */
  #checkRow({ name, serial, place }: Machine, row: Row): void {
    const texts = (test: (column: Column) => boolean): string[] =>
      this.#columns.filter(test).map(({ index }) => cellValue(row.cells[index]));
    const kind = texts(({ title }) => /descr|item|model|role|type|product|category/i.test(title)).join(" ");
    if (this.#previous?.place === place && !this.#seen.has(serial ?? "") && isAccessory(kind))
      this.#draft.note(place, name || (serial ?? `row ${row.line}`), accessory);
    if (serial === undefined) return;
    // A number that only counts the rows does not make them differ.
    const text = [
      serial,
      ...texts(({ values }) => !values.slice(0, 3).every((value, at) => Number(value) === at + 1)),
    ].join("\n");
    if (this.#seen.has(text) && name === "" && !this.#listsParts)
      this.#draft.note(place, `row ${row.line}`, repeated);
    this.#seen.add(text).add(serial);
  }

  #addMachine(machine: Machine, values: RowValues): void {
    const draft = this.#draft;
    const nic = values("interface")[0]?.text ?? "";
    const [mac, address] = [values("mac")[0]?.text, values("ip")[0]?.text];
    const bmc = { mac: values("bmc-mac")[0]?.text, address: values("bmc-address")[0]?.text };
    const isOther =
      this.#previous !== undefined && hasOtherBmc(this.#previous, { place: machine.place, bmc });
    if (isOther) machine.isDelivered ??= this.#previous?.isDelivered;
    const previous = isOther ? undefined : this.#previous;
    const serial = values("serial")[0]?.text;
    const isSameSerial =
      machine.isDelivered !== true ||
      (previous?.serial !== undefined && readSerial(serial ?? "").value === previous.serial);
    const isFurtherNic = isSameSerial && (nic !== "" || address === undefined || address === previous?.ip);
    const isFurtherPart =
      machine.isDelivered !== true &&
      (nic === "" ? this.#hasBlocks : this.#nics.size > 0 && !this.#nics.has(nic));
    if (machine.name === "" && previous !== undefined && previous.name !== "" && isFurtherNic) {
      machine.name = previous.name;
      if ((mac ?? address ?? nic) !== "")
        draft.note(machine.place, itemOf(machine, mac ?? address ?? nic), continued);
    } else if (machine.name === "" && previous?.isDelivered === true && isFurtherPart) {
      machine.continues = previous;
      if (mac !== undefined) draft.note(machine.place, mac, continued);
    } else {
      this.#previous = machine;
      this.#nics.clear();
    }
    if (nic !== "") this.#nics.add(nic);
    const isOtherDevice = isBmcName(nic) || linkKind("", nic) === "infiniband";
    // The row of a BMC or of an InfiniBand port still has the serial number of its machine.
    readIdentity(
      machine,
      (field) => (isOtherDevice && !/^(?:serial|bmc-.*)$/.test(field) ? [] : values(field)),
      draft,
    );
    if (isBmcName(nic)) {
      machine.bmc = { ...machine.bmc, address: address ?? machine.bmc.address, mac: mac ?? machine.bmc.mac };
      machine.isBmcRow = true;
    } else if (isOtherDevice)
      draft.note(
        machine.place,
        itemOf(machine, `${nic} ${address ?? ""}`),
        lost("InfiniBand rows are not imported; define the interface under settings.infiniband"),
      );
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

/** Returns true if each serial number is followed by rows that leave it out, as when merged cells are saved as CSV. */
function hasBlocks(rows: readonly Row[], { index }: Column): boolean {
  const pattern = rows
    .filter((row) => filledCells(row).length > 0 && !isTotal(row))
    .map(({ cells }) => ((cells[index]?.trim() ?? "") === "" ? "-" : "s"))
    .join("");
  return pattern.startsWith("s") && pattern.lastIndexOf("s") > 0 && !/ss|s$/.test(pattern);
}

function isAccessory(description: string): boolean {
  return (
    /\b(?:power supply|psu|pdu|ups|switch|rails?|cable|transceiver|panel|support|warranty|licen[sc]e)\b/i.test(
      description,
    ) && !/server|node/i.test(description)
  );
}

function describesMachine(
  row: Row,
  name: string,
  values: RowValues,
  serial: SerialCell | undefined,
): boolean {
  const identifiers = (["mac", "ip", "uuid", "client-id"] as const).flatMap(values).map(({ text }) => text);
  const hasIdentity = identifiers.some(
    (text) => holdsMac(text) || holdsAddress(text) || /^(?:[\da-f:-]{12,}|text:.*)$/i.test(text),
  );
  if (hasIdentity) return true;
  if (isTotal(row)) return false;
  if (serial !== undefined) return true;
  if (name === "") return false;
  return (
    name.includes("[") ||
    readHostName(name.replaceAll("_", "-")).value !== undefined ||
    (identifiers.length > 0 && /\d$/.test(name))
  );
}
