import {
  isSameUuid,
  parseUuid,
  type Uuid,
  uuidTheOtherWayRound,
} from "../../state/model/machine-identity.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { BmcIdentity } from "../../state/model/power.ts";
import { readSerial, type Serial } from "../../state/model/serial-number.ts";

/** What the head knows about the machine that has last run as a node. */
export type KnownMachine = {
  node: ClusterNode;
  uuid: Uuid | undefined;
  serial: Serial | undefined;
  /** The MAC addresses that the machine has shown. The inventory may have given them to another node since. */
  macs: readonly string[];
};

/** Another node whose machine a BMC reports as its own. Only a UUID proves that, because a serial number may be that of a chassis. */
export type OtherOwner = { name: string; isUp: boolean; evidence: "UUID" | "serial number" };

/** Firmware vendors ship these values, and a board's manufacturer may not replace them. */
const placeholderUuids = [
  "03000200-0400-0500-0006-000700080009",
  "03020100-0504-0706-0809-0a0b0c0d0e0f",
  "12345678-1234-5678-90ab-cddeefaabbcc",
  "00112233-4455-6677-8899-aabbccddeeff",
  "00000000-0000-0000-0807-060504030201",
  "8a95d198-7f46-11e5-bf8b-08002704d48e",
  // Dell derives the UUID from the service tag, and a spare board has none.
  "4c4c4544-0000-2010-8020-80c04f202020",
] as Uuid[];

/** Returns the other node that a BMC's machine runs as, or undefined if it is this node's machine, or if nothing certain is known. */
export function otherOwnerOf(
  node: ClusterNode,
  identity: BmcIdentity,
  machines: readonly KnownMachine[],
  isUp: (node: ClusterNode) => boolean,
): OtherOwner | undefined {
  const forms = uuidForms(identity.uuid);
  const byUuid = machines.filter(({ uuid }) => uuid !== undefined && forms.includes(uuid));
  const serial = readSerial(identity.serial ?? "").value;
  const bySerial = serial === undefined ? [] : machines.filter((machine) => machine.serial === serial);
  const [evidence, matches] =
    byUuid.length > 0 ? (["UUID", byUuid] as const) : (["serial number", bySerial] as const);
  // A machine that has moved to another node leaves its last report behind, which must not make its UUID seem shared.
  const hasMoved = (machine: KnownMachine): boolean =>
    !isUp(machine.node) &&
    matches.some(
      (other) =>
        other !== machine && isUp(other.node) && other.node.macs.some((mac) => machine.macs.includes(mac)),
    );
  const [owner, second] = matches.filter((machine) => !hasMoved(machine));
  if (owner === undefined || second !== undefined || owner.node.id === node.id) return undefined;
  return { name: owner.node.name, isUp: isUp(owner.node), evidence };
}

/**
 * Returns the UUIDs that a machine may report if its BMC sends these bytes. BMCs use three byte orders: that of RFC 4122, that of
 * SMBIOS, and the reverse of all 16 bytes (IPMI 2.0, table 20-10). The order can change with an update of the firmware.
 */
export function uuidForms(text: string | undefined): Uuid[] {
  const uuid = parseUuid(text ?? "");
  if (uuid === undefined) return [];
  const bytes = Buffer.from(uuid.replaceAll("-", ""), "hex");
  const orders = [uuid, parseUuid(Buffer.from(bytes.toReversed()).toString("hex")) ?? uuid];
  // A value with one or two different bytes is a fill pattern.
  const isPlaceholder =
    new Set(bytes).size <= 2 ||
    orders.some((order) => placeholderUuids.some((placeholder) => isSameUuid(placeholder, order)));
  return isPlaceholder ? [] : orders.flatMap((order) => [order, uuidTheOtherWayRound(order)]);
}

export function otherOwnerText({ name, isUp, evidence }: OtherOwner): string {
  return `its BMC reports the ${evidence} of ${name}${isUp ? ", which is up" : ""}`;
}
