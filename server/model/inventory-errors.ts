import { foldNames } from "../../common/fold-names.ts";
import type { Reason, ValidationError } from "../lib/errors.ts";
import { pathText } from "./settings/path.ts";

/** The reasons of inventory errors that callers reword or act on. They are part of the REST API. */
export type InventoryReason =
  | { code: "invalid-values" | "template-errors" | "nothing-to-set" | "node-is-up" }
  /** `value` is labelled: `MAC 52:54:00:00:00:01`. */
  | { code: "already-used"; value: string; owner: string }
  | { code: "listed-twice"; value: string }
  /** `first` is set if the value can start a sequence. */
  | { code: "one-value"; nodes: string; first?: string }
  | { code: "sequence-exhausted"; nodes: string; start: string }
  /** `affected` lists the nodes if the value is a group's. */
  | { code: "foreign-mac"; mac: string; affected?: string }
  | { code: "group-has-members"; group: string }
  | { code: "group-has-children"; child: string };

/** Returns the reason of an error for a `switch`, whose default case must handle other codes. */
export function inventoryReason({ reason }: { reason?: Reason | undefined }): InventoryReason | undefined {
  return reason as InventoryReason | undefined;
}

/** Messages of the errors that reject a change. The error's `faults` list the reasons. */
export const rejection = {
  addNodes: (range: string): string => `cannot add ${range}`,
  updateNodes: (range: string): string => `cannot set ${range}`,
  group: (name: string): string => `cannot set the group ${name}`,
  templates: "cannot render the file templates of the affected nodes",
};

/**
 * Prepares errors of nodes and groups (paths that start with `node` or `group` and a name) for display. Nodes with the same
 * error share one entry, such as `n[1-9]: bonds.bond0.ports`. Other errors are returned as they are.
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
    return [{ ...first, path: [`${owner}: ${location}`] }];
  });
}

/** Returns a key that is equal for errors that differ only in their node. */
export function similarityKey({ path, message }: ValidationError): string {
  return JSON.stringify([path[0] === "node" ? path.toSpliced(1, 1) : path, message]);
}
