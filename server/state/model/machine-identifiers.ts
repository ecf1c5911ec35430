import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "./directory.ts";
import type { Identifier } from "./machine-identity.ts";
import type { ClusterNode } from "./node.ts";
import type { Serial } from "./serial-number.ts";

/** The fields of a node by which the head recognizes its machine. */
export type Identifiers = Pick<ClusterNode, "macs" | "serial" | "uuid" | "clientIds" | "relayPort">;

type IdentifierKind = {
  of: (node: Identifiers) => readonly string[];
  find: (directory: Directory, identifier: string) => ClusterNode | undefined;
};

const byIdentifier: IdentifierKind["find"] = (directory, identifier) =>
  directory.byIdentifier(identifier as Identifier);

/** The kinds of identifiers, the most reliable first. A serial number is typed by hand, and a switch port outlives its machines. */
export const identifierKinds: readonly IdentifierKind[] = [
  { of: ({ macs }) => macs, find: (directory, mac) => directory.byMac(mac as Mac) },
  {
    of: ({ serial }) => (serial === undefined ? [] : [serial]),
    find: (directory, serial) => directory.bySerial(serial as Serial),
  },
  {
    of: ({ uuid, clientIds = [] }) => (uuid === undefined ? clientIds : [uuid, ...clientIds]),
    find: byIdentifier,
  },
  { of: ({ relayPort }) => (relayPort === undefined ? [] : [relayPort]), find: byIdentifier },
];

/** Returns the identifiers that go with the machine. A switch port stays behind. */
export function ownIdentifiersOf({ relayPort: _port, ...own }: Identifiers): string[] {
  return identifierKinds.flatMap(({ of }) => of(own));
}
