import { z } from "zod";
import { AppError, messageOf, type ValidationError } from "../../lib/errors.ts";
import { type PlacedYaml, parsePlacedYaml } from "../../lib/placed-yaml.ts";
import type { DescribedNode, Description } from "../../model/description.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import { expandNewNames } from "../../model/node-range.ts";
import type { Group } from "../../model/node.ts";
import { nodesOfEntry, readGroupEntry } from "./read-entry.ts";
import { clusterFileVersion } from "./write-cluster.ts";

/** A cluster file as read. With faults the description is what is sound of it. */
export type ReadCluster = {
  description: Description;
  /** Errors in the text itself. */
  faults: readonly ValidationError[];
  /** Adds the position in the text to an error of a node or group. */
  placed: (error: ValidationError) => ValidationError;
};

/** The same of a text for which nobody asks anything more. */
export type ClusterText = Pick<ReadCluster, "description" | "faults">;

const entries = z.record(z.string(), z.unknown(), "expected entries by name");
const fileSchema = z.strictObject({
  version: z.literal(clusterFileVersion, `expected version: ${clusterFileVersion}, the form of this file`),
  groups: entries.nullable().exactOptional(),
  nodes: entries.nullable().exactOptional(),
});

/** Faults that are told of one file: who has more has one cause for most of them. */
const mostFaults = 200;

/** Reads a cluster file; `file` names it in faults. */
export function readCluster(text: string, file: string): ReadCluster {
  const yaml = parsePlacedYaml(text, file);
  const faults: ValidationError[] = [...yaml.faults];
  const add = (path: readonly string[], message: string): void =>
    void faults.push(placedAt(yaml, file, path, message));
  const entryOf = new Map<string, string>();
  const groups: Group[] = [];
  const nodes: DescribedNode[] = [];
  if (yaml.faults.length === 0) {
    const given = readFile(yaml.value, add);
    for (const [name, value] of Object.entries(given.groups)) {
      groups.push(readGroupEntry(name, value, (path, message) => add(["groups", name, ...path], message)));
    }
    for (const [range, value] of Object.entries(given.nodes)) {
      const tell = (path: readonly string[], message: string): void =>
        add(["nodes", range, ...path], message);
      const names = namesOf(range, tell);
      for (const node of nodesOfEntry(names, value, tell)) {
        const other = entryOf.get(node.name);
        if (other === undefined) nodes.push(node);
        else tell([], `${node.name} is in ${other} already`);
        entryOf.set(node.name, other ?? range);
      }
    }
  }
  const placed = ({ path: [kind, name = "", ...path], message }: ValidationError): ValidationError => {
    const entry = kind === "group" ? ["groups", name] : ["nodes", entryOf.get(name) ?? name];
    // The node is not to be seen in the name of a range.
    const told = entry[1] === name ? message : `${name}: ${message}`;
    return placedAt(yaml, file, [...entry, ...path], told);
  };
  return { description: { groups, nodes }, faults, placed };
}

/** @throws AppError("invalid") with all of them in the order of the text, when there are any */
export function checkFaults(file: string, found: readonly ValidationError[]): void {
  if (found.length === 0) return;
  const sorted = [...found].sort((one, other) => naturalOrder(one.source ?? "", other.source ?? ""));
  const faults = sorted.slice(0, mostFaults);
  const hidden = sorted.length - faults.length;
  if (hidden > 0) faults.push({ source: file, path: [], message: `and ${hidden} more` });
  throw new AppError(
    "invalid",
    `${file} has ${sorted.length === 1 ? "a fault" : `${sorted.length} faults`}`,
    { faults },
  );
}

function readFile(
  value: unknown,
  add: (path: readonly string[], message: string) => void,
): { groups: Record<string, unknown>; nodes: Record<string, unknown> } {
  const result = fileSchema.safeParse(value);
  const given = Object(value) as { groups?: unknown; nodes?: unknown };
  for (const issue of result.error?.issues ?? []) {
    const path = issue.path.map(String);
    if (issue.code === "unrecognized_keys")
      for (const key of issue.keys)
        add([...path, key], "there is no such key: version, groups and nodes there are");
    else add(path, path.length === 0 ? "expected version, groups and nodes" : issue.message);
  }
  // As it stands: zod leaves out a key `__proto__`, which has to be told of too.
  const sound = (part: unknown): Record<string, unknown> =>
    entries.safeParse(part).success ? (part as Record<string, unknown>) : {};
  return { groups: sound(given.groups), nodes: sound(given.nodes) };
}

function namesOf(range: string, tell: (path: readonly string[], message: string) => void): readonly string[] {
  try {
    return expandNewNames(range);
  } catch (error) {
    tell([], messageOf(error));
    return [];
  }
}

/** `cluster.yaml:12:5: nodes.n[1-4].ip` */
function placedAt(yaml: PlacedYaml, file: string, path: readonly string[], message: string): ValidationError {
  const { line, column } = yaml.positionOf(path);
  return { source: `${file}:${line}:${column}`, path, message };
}
