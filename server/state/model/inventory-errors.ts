import { foldNames } from "../../../common/fold-names.ts";
import type { Reason, ValidationError } from "../../base/lib/errors.ts";
import { pathText } from "./settings/path.ts";

/** Machine-readable causes of inventory errors, so that clients can handle them or write their own message. Part of the REST API. */
export type InventoryReason =
  | { code: "invalid-values" | "template-errors" | "nothing-to-set" | "node-is-up" }
  | { code: "rename-effects" | "taken-directory" }
  /** `value` includes its kind, as in `MAC 52:54:00:00:00:01`. */
  | { code: "already-used"; value: string; owner: string }
  | { code: "listed-twice"; value: string }
  /** Each node needs its own value, but only one was specified. `first` is that value, if it could start a sequence. */
  | { code: "one-value"; nodes: string; first?: string }
  | { code: "sequence-exhausted"; nodes: string; start: string }
  /** A setting names a MAC address that is not one of the node's. If a group has that setting, `affected` lists the group's nodes. */
  | { code: "foreign-mac"; mac: string; affected?: string }
  /** `requires` is the field of the request that accepts the hazard. */
  | { code: "hazard"; requires: "force" | "bmcMoved" }
  | { code: "group-has-members"; group: string }
  | { code: "group-has-children"; child: string };

/** Returns an error's `reason` as an InventoryReason. The cast is unchecked, so a `switch` on the result needs a default case. */
export function inventoryReason({ reason }: { reason?: Reason | undefined }): InventoryReason | undefined {
  return reason as InventoryReason | undefined;
}

/** Messages of the errors that reject a change. The error's `errors` list the reasons. */
export const rejection = {
  addNodes: (range: string): string => `cannot add ${range}`,
  updateNodes: (range: string): string => `cannot set ${range}`,
  group: (name: string): string => `cannot set the group ${name}`,
  roots: "the image does not suit the root setting of the affected nodes",
  partitions: "the sizes do not suit the disks of the affected nodes",
  files: "the files do not suit the image of the affected nodes",
  templates: "cannot render the files of the affected nodes",
};

/**
 * Merges validation errors for display: nodes with the same error share one entry, such as `n[1-9]: bonds.bond0.ports`. Errors that belong
 * to neither a node nor a group are returned unchanged.
 */
export function summarizeErrors(errors: readonly ValidationError[]): ValidationError[] {
  const similar = Map.groupBy(errors, similarityKey);
  return [...similar.values()].flatMap((entries) => {
    const [first] = entries;
    if (first === undefined) return [];
    const [kind, name, ...field] = first.path;
    if (kind !== "node" && kind !== "group") return [first];
    const owner = kind === "group" ? `group ${name}` : foldNames(entries.map(({ path }) => path[1] ?? ""));
    const location = field[0] === "settings" ? pathText(field.slice(1)) : field.join(".");
    return [{ ...first, path: [location === "" ? owner : `${owner}: ${location}`] }];
  });
}

/** Returns a key that is equal for errors that differ only in their node. */
export function similarityKey({ path, message }: ValidationError): string {
  return JSON.stringify([path[0] === "node" ? path.toSpliced(1, 1) : path, message]);
}
