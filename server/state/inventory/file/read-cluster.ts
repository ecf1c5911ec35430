import { z } from "zod";
import { readOptionItems } from "../../dhcp-options/option-text.ts";
import { AppError, formatError, messageOf, type ValidationError } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import type { PlacedYaml } from "../../../base/lib/placed-yaml.ts";
import { protoKeyErrors } from "../../../base/lib/reserved-keys.ts";
import { plainMessages } from "../../../base/lib/schema-messages.ts";
import type { DescribedNode, Description } from "../../model/description.ts";
import type { DescribedService } from "../../model/http-service.ts";
import { naturalOrder } from "../../../../common/natural-order.ts";
import { nearestName } from "../../model/nearest-name.ts";
import { countNames, expandNewNames } from "../../model/node-range.ts";
import { type DhcpOption, type Group, nameError } from "../../model/node.ts";
import { readSettings, type Settings } from "../../model/settings/settings.ts";
import type { SourceFile } from "../../model/source-file.ts";
import { rejectCountedAddresses, withCountedAddresses } from "../counted-addresses.ts";
import { readNote } from "../note.ts";
import {
  type ExpandedFields,
  expandPerNodeFields,
  inTextNotation,
  parsePerNodeFields,
  type PerNodeText,
} from "../per-node.ts";
import { below, ErrorList, type Report } from "../validate/report.ts";
import {
  entries,
  fileSchema,
  groupSchema,
  nodeSchema,
  parseClusterYaml,
  serviceSchema,
} from "./cluster-schema.ts";
import { FileReferences } from "./file-references.ts";
import { NodeReferences, type NodeSource } from "./node-references.ts";
import { allGroup } from "../../model/lineage.ts";

/** A parsed cluster file. If there are errors, `description` holds only the valid parts. */
export type ReadCluster = {
  description: Description;
  /** Errors in the text itself. */
  errors: readonly ValidationError[];
  /** Messages about text that is valid, but may not mean what its author intended. */
  warnings: readonly string[];
  /** The files that a `from` with a placeholder names. */
  nodeSources: readonly NodeSource[];
  /** Adds the position in the text to an error of a node or group. */
  placed: (error: ValidationError) => ValidationError;
};

/** Parses a cluster file. `file` is the name used in error locations, and `sources` has the files that it refers to. */
export function readCluster(
  text: string,
  file: string,
  sources: readonly SourceFile[] = [],
  merge = false,
): ReadCluster {
  const yaml = parseClusterYaml(text, file);
  const errors: ValidationError[] = [...yaml.errors];
  const add: Report = (path, message, reason) =>
    void errors.push({ ...placedAt(yaml, file, path, message), ...(reason && { reason }) });
  const references = new FileReferences(sources, yaml.value);
  const nodeReferences = new NodeReferences(add);
  const resolved = (entry: unknown, place: readonly ["groups" | "nodes", string]): unknown => {
    const { settings } = Object(entry) as { settings?: unknown };
    const withFiles = references.resolve(
      nodeReferences.take(settings, place),
      below(add, [...place, "settings"]),
    );
    return withFiles === settings ? entry : { ...(entry as object), settings: withFiles };
  };
  const entryOf = new Map<string, string>();
  const groups: Group[] = [];
  const nodes: DescribedNode[] = [];
  const services: DescribedService[] = [];
  if (yaml.errors.length === 0) {
    const given = readFile(yaml.value, add);
    for (const [name, value] of Object.entries(given.groups)) {
      const report = below(add, ["groups", name]);
      groups.push(readGroupEntry(name, resolved(value, ["groups", name]), report));
    }
    for (const [name, value] of Object.entries(given.services)) {
      const known = errors.length;
      const entry = readEntry(serviceSchema, value, (path, message) =>
        add(["services", name, ...path], message),
      );
      // The fields of an invalid entry would be reported again as missing.
      if (errors.length === known) services.push({ name, ...entry });
    }
    for (const [range, value] of entriesWithinLimits(given.nodes, add)) {
      const report = below(add, ["nodes", range]);
      const names = namesOf(range, report);
      for (const node of nodesOfEntry(names, resolved(value, ["nodes", range]), report)) {
        const other = entryOf.get(node.name);
        if (other === undefined) nodes.push(node);
        else report([], `${node.name} is already defined by the entry ${other}`);
        entryOf.set(node.name, other ?? range);
      }
    }
    nodeReferences.distribute(groups, nodes, entryOf, (settings, report) =>
      readSettingsOf(references.resolve(settings, below(report, ["settings"])), report),
    );
    if (merge) nodeReferences.rejectUnused(groups, nodes);
  }
  const placed = ({ path: [kind, name = "", ...path], message }: ValidationError): ValidationError => {
    const entry =
      kind === "group" || kind === "service" ? [`${kind}s`, name] : ["nodes", entryOf.get(name) ?? name];
    // The node is not to be seen in the name of a range.
    const detail = entry[1] === name ? message : `${name}: ${message}`;
    return placedAt(yaml, file, [...entry, ...path], detail);
  };
  const description = { groups, nodes, ...(services.length === 0 ? {} : { services }) };
  const suspects = references.suspects(description);
  const ownerOnly = [...references.ownerOnly];
  const warnings = [...firstErrors(yaml.unclear).map(formatError), ...references.warnings];
  return {
    description: {
      ...description,
      ...(suspects.length > 0 && { suspects }),
      ...(ownerOnly.length > 0 && { ownerOnly }),
    },
    errors,
    warnings: warnings.slice(0, limits.errors),
    nodeSources: nodeReferences.sources,
    placed,
  };
}

/** Returns the errors that are reported: the first ones in the order of the text. */
export function firstErrors(found: readonly ValidationError[]): ValidationError[] {
  return found
    .toSorted((one, other) => naturalOrder(one.source ?? "", other.source ?? ""))
    .slice(0, limits.errors);
}

/** `total` also counts errors that are not in `found`. @throws AppError("invalid") if there are any errors */
export function throwIfInvalid(file: string, found: readonly ValidationError[], total = found.length): void {
  if (total === 0) return;
  const errors = firstErrors(found);
  if (total > errors.length)
    errors.push({ source: file, path: [], message: `and ${total - errors.length} more` });
  throw new AppError("invalid", `${file} has ${total === 1 ? "1 error" : `${total} errors`}`, { errors });
}

/** Returns the entries of `nodes`, or none if they would expand to too much. Nothing is expanded to find that out. */
function entriesWithinLimits(
  nodes: Record<string, unknown>,
  add: (path: readonly string[], message: string) => void,
): [string, unknown][] {
  const all = Object.entries(nodes);
  let [names, macs] = [0, 0];
  for (const [range, value] of all) {
    const count = countNames(range);
    const nics: unknown = (Object(value) as { macs?: unknown }).macs;
    names += count;
    macs += Array.isArray(nics) ? count * nics.length : 0;
    if (names <= limits.nodes && macs <= limits.macAddresses) continue;
    const limit =
      names > limits.nodes
        ? exceedsLimit(limits.nodes, "nodes")
        : exceedsLimit(limits.macAddresses, "MAC addresses");
    add(["nodes", range], `with this entry, the file ${limit}`);
    return [];
  }
  return all;
}

function readFile(
  value: unknown,
  add: (path: readonly string[], message: string) => void,
): Record<"groups" | "nodes" | "services", Record<string, unknown>> {
  const result = fileSchema.safeParse(value);
  const given = Object(value) as { groups?: unknown; nodes?: unknown; services?: unknown };
  for (const issue of result.error?.issues ?? []) {
    const path = issue.path.map(String);
    if (issue.code === "unrecognized_keys")
      for (const key of issue.keys)
        add([...path, key], "unknown key; valid keys are version, groups, nodes and services");
    else
      add(
        path,
        path.length === 0
          ? "expected a map with the keys version, groups, nodes and services"
          : issue.message,
      );
  }
  // Use the raw input: zod drops a `__proto__` key, which must be reported too.
  const sound = (part: unknown): Record<string, unknown> =>
    entries.safeParse(part).success ? (part as Record<string, unknown>) : {};
  return { groups: sound(given.groups), nodes: sound(given.nodes), services: sound(given.services) };
}

function namesOf(
  range: string,
  report: (path: readonly string[], message: string) => void,
): readonly string[] {
  try {
    return expandNewNames(range, { stored: true });
  } catch (error) {
    report([], messageOf(error));
    return [];
  }
}

/** `cluster.yaml:12:5: nodes.n[1-4].ip` */
function placedAt(yaml: PlacedYaml, file: string, path: readonly string[], message: string): ValidationError {
  const { line, column } = yaml.positionOf(path);
  return { source: `${file}:${line}:${column}`, path, message };
}

type NodeEntry = Partial<z.output<typeof nodeSchema>>;
type SharedEntry = Partial<z.output<typeof groupSchema>>;

/** A group as its entry has it, without its invalid values. */
function readGroupEntry(name: string, value: unknown, report: Report): Group {
  const message = name === allGroup ? undefined : nameError("group", name);
  if (message !== undefined) report([], message);
  const entry = readEntry(groupSchema, value, report);
  const { groups = [] } = entry;
  const values = sharedValues(entry, report);
  rejectCountedAddresses(values.settings, report);
  return { name, ...(groups.length === 0 ? {} : { groups: unique(groups) }), ...values };
}

/** The nodes of a range as their entry has them, without its invalid values. */
function nodesOfEntry(names: readonly string[], value: unknown, report: Report): DescribedNode[] {
  const entry: NodeEntry = readEntry(nodeSchema, value, report);
  if (names.length === 0) return [];
  const { machineId, sshHostKey } = entry;
  const fields = readPerNodeFields(entry, names.length, report);
  if (names.length > 1 && machineId !== undefined)
    report(["machineId"], "can be set only for a single node, not for a range");
  if (names.length > 1 && sshHostKey !== undefined)
    report(["sshHostKey"], "can be set only for a single node, not for a range");
  const values = sharedValues(entry, report);
  const groups = unique(entry.groups ?? []);
  const note = readNote(entry.note, report);
  // If any node runs out of addresses, the last one does.
  withCountedAddresses(values, names.length - 1, report);
  return names.map((name, at) => ({
    name,
    macs: fields.macs(at),
    ...fields.identity(at),
    ...note,
    ...(fields.ips?.[at] === undefined ? {} : { ip: fields.ips[at] }),
    groups,
    ...withCountedAddresses(values, at, () => undefined),
    ...(machineId === undefined ? {} : { machineId }),
    ...(sshHostKey === undefined ? {} : { sshHostKey }),
  }));
}

function readPerNodeFields(entry: PerNodeText, count: number, report: Report): ExpandedFields {
  const errors = new ErrorList();
  const fields = parsePerNodeFields(entry, errors.report);
  const unparsed = new Set(errors.list().map(({ path }) => path.join()));
  const expanded = expandPerNodeFields(fields, count, (path, message, reason) => {
    if (!unparsed.has(path.join())) errors.report(path, inTextNotation({ message, reason }));
  });
  // Errors in client identifiers are located at the list, not at its items.
  const located = new ErrorList();
  for (const { path, message } of errors.list())
    located.report(path[0] === "clientIds" ? ["clientIds"] : path, message);
  for (const { path, message } of located.list()) report(path, message);
  return expanded;
}

function sharedValues(entry: SharedEntry, report: Report): Omit<Group, "name" | "groups"> {
  const { image, loader, kernelArguments = [], omittedKernelArguments = [] } = entry;
  const options = readOptions(entry.options ?? {}, report);
  const settings = readSettingsOf(entry.settings, report);
  return {
    ...(image === undefined ? {} : { image }),
    ...(loader === undefined ? {} : { loader }),
    kernelArguments,
    ...(omittedKernelArguments.length > 0 && { omittedKernelArguments }),
    ...(options.length === 0 ? {} : { options }),
    ...(settings === undefined ? {} : { settings }),
  };
}

function readOptions(
  given: Readonly<Record<string, readonly string[]>>,
  report: Report,
): readonly DhcpOption[] {
  const found = new Map<number, DhcpOption>();
  for (const [name, value] of Object.entries(given)) {
    const read = readOptionItems(name, value);
    if ("error" in read) report(["options", name], read.error);
    else if (found.has(read.option.code)) report(["options", name], "is set twice, by name and by number");
    else found.set(read.option.code, read.option);
  }
  return [...found.values()].sort((left, right) => left.code - right.code);
}

function readSettingsOf(value: unknown, report: Report): Settings | undefined {
  if (value === undefined || value === null) return undefined;
  // A stored file may still have this setting, which no longer exists.
  const { allowPlainBoot, ...others } = value as Record<string, unknown>;
  const read = readSettings(allowPlainBoot === undefined ? value : others);
  if ("settings" in read) return Object.keys(read.settings).length === 0 ? undefined : read.settings;
  for (const { path, message } of read.errors) report(["settings", ...path], message);
  return undefined;
}

/** Returns the valid fields of an entry and reports the rest. An empty entry sets nothing. */
function readEntry<Shape extends z.ZodRawShape>(
  schema: z.ZodObject<Shape>,
  value: unknown,
  report: Report,
): Partial<z.output<z.ZodObject<Shape>>> {
  const { options } = Object(value) as { options?: unknown };
  for (const { path, message } of protoKeyErrors({ options })) report(path, message);
  const result = schema.safeParse(value ?? {}, plainMessages);
  if (result.success) return result.data;
  for (const issue of result.error.issues) {
    const path = issue.path.map(String);
    if (issue.code !== "unrecognized_keys") report(path, issue.message);
    else for (const key of issue.keys) report([...path, key], unknownKey(key, Object.keys(schema.shape)));
  }
  const sound = Object.entries(schema.shape).flatMap(([key, type]) => {
    const part = z.safeParse(type, (Object(value) as Record<string, unknown>)[key]);
    return part.success && part.data !== undefined ? [[key, part.data]] : [];
  });
  return Object.fromEntries(sound) as Partial<z.output<z.ZodObject<Shape>>>;
}

function unknownKey(key: string, keys: readonly string[]): string {
  const near = nearestName(key, keys);
  return `unknown key${near === undefined ? "" : ` (did you mean ${near}?)`}; valid keys are ${keys.join(", ")}`;
}

function unique(names: readonly string[]): readonly string[] {
  return [...new Set(names)];
}
