import { isDeepStrictEqual } from "node:util";
import type { NicReport, NodeProblem } from "../../../common/contract.ts";

/** `port` counts the ports of one PCI function from 1. `model` includes the subsystem IDs, in which cards with the same chip differ. */
export type Nic = { name: string; mac: string; address: string; port: number; model: string };

/** An interface that selects its NIC by position. `selector` is a text such as `card onboard 2` or `pci 0000:03:00.0`. */
export type Selection = { name: string; selector: string };

/** `nic` is absent until the node has reported, and null if the position was empty. */
type Assignment = Selection & { nic?: Nic | null };

/** Records which NIC each interface of a node has. The initrd applies it (provision-select-nics.awk). */
export type NicRecord = {
  /** The interfaces of the node's last boot. */
  assignments: readonly Assignment[];
  /** The NICs of the last report in which no interface was missing. Any other NIC is new. */
  known: readonly Nic[];
  reported: readonly Nic[];
  /** Set if the assignments come from a boot under an earlier release, whose settings may have differed from today's. */
  assumed?: "until-boot" | "until-report";
};

/** A NIC that an interface gets if the administrator accepts it. */
export type Offer = { name: string; nic: Nic };

export const emptyRecord: NicRecord = { assignments: [], known: [], reported: [] };

/** Returns the NICs on the PCI bus, without virtual functions. Their fields become words in a file, so they are validated. */
export function pciNics(reports: readonly NicReport[]): Nic[] {
  return reports
    .filter(({ driver }) => !driver.endsWith("vf"))
    .map(({ name, mac, pciAddress = "", port, pciId, pciSubsystemId }) => ({
      name,
      mac,
      address: pciAddress,
      port: port + 1,
      model: [pciId, pciSubsystemId].join(":"),
    }))
    .filter(({ mac, address, model }) => [mac, address, model].every((word) => /^[0-9a-f:.]+$/.test(word)));
}

/** Returns the record for a boot with these interfaces. A renamed interface keeps its NIC, and one with another selector does not. */
export function forBoot(record: NicRecord, selections: readonly Selection[]): NicRecord {
  const names = new Set(selections.map(({ name }) => name));
  const assignments = selections.map(({ name, selector }) => ({
    ...record.assignments.find(
      (old) => old.selector === selector && (old.name === name || !names.has(old.name)),
    ),
    name,
    selector,
  }));
  return { ...record, assignments, ...(record.assumed && { assumed: "until-report" }) };
}

/** Returns the first record of a node that has booted under an earlier release, if it had any of these interfaces. */
export function assumedRecord(selections: readonly Selection[], nics: readonly Nic[]): NicRecord | undefined {
  const record = afterReport({ ...emptyRecord, assignments: selections, assumed: "until-boot" }, nics, []);
  return record.assignments.some(({ nic }) => nic) ? record : undefined;
}

/** Returns the record after a hardware report. `registered` has the node's MAC addresses in the inventory. */
export function afterReport(
  record: NicRecord,
  nics: readonly Nic[],
  registered: readonly string[],
): NicRecord {
  const { known, assumed } = record;
  const startsOver =
    assumed === "until-report" && isDeepStrictEqual(new Set(known.map(wordsOf)), new Set(nics.map(wordsOf)));
  // An older image ignores the record, so the name alone does not prove that a NIC is the right one.
  const replaces = (now: Nic, old: Nic): boolean =>
    couldSucceed(now, old, { known, reported: nics }) &&
    (registered.includes(now.mac) || (placeText(now) === placeText(old) && now.model === old.model));
  const assignments = record.assignments.map(({ nic, ...selection }): Assignment => {
    const old = startsOver ? undefined : nic;
    const now = nics.find(({ name }) => name === selection.name);
    if (old) return { ...selection, nic: now && (now.mac === old.mac || replaces(now, old)) ? now : old };
    // Any added card can fill an empty on-board position. The other selectors name the card that they wait for.
    if (now === undefined)
      return selection.selector.startsWith("card onboard ") ? { ...selection, nic: null } : selection;
    // Some cards give all their ports one MAC address, which then identifies none of them.
    return nics.some((other) => other !== now && other.mac === now.mac)
      ? selection
      : { ...selection, nic: now };
  });
  const isComplete = assignments.every(
    ({ nic }) => nic === undefined || (nic !== null && nics.includes(nic)),
  );
  return {
    assignments,
    known: isComplete || known.length === 0 ? nics : known,
    reported: nics,
    ...(assumed === "until-boot" && { assumed }),
  };
}

/** Returns a problem for each interface that runs on another NIC than its own. */
export function wrongNics({ assignments, reported }: NicRecord): NodeProblem[] {
  return assignments.flatMap(({ name, nic }) => {
    const now = reported.find((each) => each.name === name);
    if (!nic || now === undefined || now.mac === nic.mac) return [];
    const message = `${placeText(now)} is used instead of the NIC ${nic.mac}, and its cable may lead to another network; if the image is from an earlier release, rebuild it and reboot the node`;
    return [{ kind: "nic", subject: name, message }];
  });
}

/** Returns the NICs that wait to be accepted: those that the initrd names in its problems, and successors that are already in use. */
export function offersIn(record: NicRecord, problems: readonly NodeProblem[]): Offer[] {
  const { assignments, reported } = record;
  return assignments.flatMap(({ name, nic: own }) => {
    const offer = problems.find(({ kind, subject }) => kind === "nic" && subject === name)?.offer;
    const nic =
      reported.find(({ address, port }) => address === offer?.address && port === offer.port) ??
      reported.find((each) => each.name === name && own && couldSucceed(each, own, record));
    return nic === undefined || nic.mac === own?.mac ? [] : [{ name, nic }];
  });
}

/** Returns the record with the offers accepted. An interface whose NIC is merely missing keeps waiting for it. */
export function withAccepted(record: NicRecord, offers: readonly Offer[]): NicRecord {
  const assignments = record.assignments.map((each) => ({
    ...each,
    ...offers.find(({ name }) => name === each.name),
  }));
  return { ...record, assignments };
}

/** The order has its own line, so that an initrd that does not know it still counts the mainboard's NICs first. */
const numberingLines = {
  pci: ["numbering pci"],
  firmware: ["numbering firmware"],
  "firmware-order": ["numbering firmware", "order firmware"],
} as const;

/** Renders /provision/network/nics. */
export function initrdText(
  { assignments, known, assumed }: NicRecord,
  numbering: keyof typeof numberingLines,
): string {
  return [
    // Earlier releases counted in PCI order.
    ...(assumed === undefined ? numberingLines[numbering] : ["assumed"]),
    ...known.map((nic) => `known ${wordsOf(nic)} ${nic.model}`),
    ...assignments.flatMap(({ name, nic }) =>
      nic === undefined ? [] : `had ${name}${nic === null ? "" : ` ${wordsOf(nic)}`}`,
    ),
    "",
  ].join("\n");
}

export function placeText({ address, port }: Nic): string {
  return `port ${port} at ${address}`;
}

/** Returns true if the old NIC is gone, and the machine did not have the other one before. */
function couldSucceed(
  nic: Nic,
  old: Nic,
  { known, reported }: Pick<NicRecord, "known" | "reported">,
): boolean {
  return !reported.some(({ mac }) => mac === old.mac) && !known.some(({ mac }) => mac === nic.mac);
}

function wordsOf({ mac, address, port }: Nic): string {
  return `${mac} ${address} ${port}`;
}
