import { optionError } from "../dhcp-options/option-text.ts";
import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import { limits } from "../../base/lib/limits.ts";
import type {
  CommonFields,
  GroupRequest,
  OptionValue,
  UpdateNodesRequest,
} from "../model/change-requests.ts";
import type { Suspect } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import { readHostName, toLabel } from "../model/host-name.ts";
import { rejection } from "../model/inventory-errors.ts";
import { newArgumentError } from "../model/kernel-arguments.ts";
import { expandNewNames } from "../model/node-range.ts";
import { type ClusterNode, type DhcpOption, type Group, nameError } from "../model/node.ts";
import { fileNamedLink, pathText, shapeAt } from "../model/settings/path.ts";
import { readSettings, type Settings } from "../model/settings/settings.ts";
import type { InventoryView, NodeUpdate } from "./change.ts";
import { rejectCountedAddresses, withCountedAddresses } from "./counted-addresses.ts";
import { isSameSettings } from "./diff.ts";
import { editedGroups, withGroupArguments, withNodeArguments } from "./list-edits.ts";
import { inheritsFile, withFiles, withoutContent, withOwnContents } from "./node-files.ts";
import { readNote } from "./note.ts";
import { expandMacs, expandPerNodeFields } from "./per-node.ts";
import { validateValues } from "./validate/change.ts";
import { below, ErrorList, type Report } from "./validate/report.ts";
import { allGroup, allIsImplied, lineagesOf } from "../model/lineage.ts";
import { secretMarker } from "./file-access.ts";

/** Applies a request to these nodes, and returns all of them, changed or not. @throws AppError("invalid") if a large request has errors */
export function editNodes(
  nodes: readonly ClusterNode[],
  request: UpdateNodesRequest,
  view: InventoryView,
): { edits: NodeUpdate[]; errors: ValidationError[] } {
  const errors = new ErrorList();
  const { report } = errors;
  const fields = expandPerNodeFields(request, nodes.length, report);
  const addedMacs = expandMacs(request.addMacs ?? [], nodes.length, below(report, ["addMacs"]));
  validateGroupNames(request, view, report);
  const editCommon = commonEditor(request, view, report);
  const note = readNote(request.note, report);
  const names =
    request.rename === undefined ? [] : newNames(request.rename, nodes.length, below(report, ["rename"]));
  if (nodes.length > limits.errors) errors.throwIfAny(rejection.updateNodes(request.range));
  const mark = secretMarker(view);
  // Nodes that shared a list of groups share the new one too.
  const groupLists = new Map<readonly string[], readonly string[]>();
  const edits = nodes.map((before, index) => {
    const { id, machineId, sshPublicKey, addedAtMs } = before;
    const macs = request.macs === undefined ? before.macs : fields.macs(index);
    const after: ClusterNode = {
      id,
      name: names[index] ?? before.name,
      macs: [...new Set([...macs, ...addedMacs(index)])],
      ...fields.identity(index, before),
      ...(request.note === undefined ? readNote(before.note, report) : note),
      ip: fields.ips?.[index] ?? before.ip,
      groups: groupLists.getOrInsertComputed(before.groups, (groups) =>
        editedGroups(groups, request, view.directory),
      ),
      ...withCountedAddresses(editCommon(before), index, report),
      machineId,
      sshPublicKey,
      addedAtMs,
    };
    return {
      before,
      after: mark(
        withOwnContents(withNodeArguments(after, request, view), request.nodeFiles, report),
        before,
      ),
    };
  });
  return { edits, errors: errors.list() };
}

/** Returns one new name for each node, or none after an error. */
function newNames(text: string, count: number, report: Report): readonly string[] {
  const isRange = /[[,]/.test(text);
  let names: readonly string[];
  try {
    names = isRange ? expandNewNames(text) : [readHostName(text).value ?? text];
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    report([], error.message);
    return [];
  }
  if (names.length !== count) {
    report(
      [],
      `expected one name for each node (${count}), found ${names.length}; a range such as c[01-16] gives several`,
    );
    return [];
  }
  const message = isRange ? undefined : nameError("node", names[0] ?? "");
  if (message !== undefined) report([], message);
  return names;
}

/** Applies a request to a group. `before` is undefined for a new group. `updated` has the nodes that get their own content for a file. */
export function editGroup(
  before: Group | undefined,
  request: GroupRequest,
  view: InventoryView,
): { after: Group; updated: NodeUpdate[]; errors: ValidationError[] } {
  const errors = new ErrorList();
  validateGroupNames({ ...request, groups: [] }, view, errors.report);
  const groups = editedGroups(before?.groups ?? [], request, view.directory);
  const edited: Group = {
    name: request.name,
    ...(groups.length === 0 ? {} : { groups }),
    ...commonEditor(request, view, errors.report)(before ?? { kernelArguments: [] }),
  };
  const { nodeFiles = [] } = request;
  // The entry without content keeps a node from joining the group without such a file.
  const entries = nodeFiles.map(
    ({ path }) => [path, withoutContent(edited.settings?.files?.[path])] as const,
  );
  const after = secretMarker(view)(
    withFiles(withGroupArguments(edited, request, view), Object.fromEntries(entries)),
    before,
  );
  const updated = nodeFiles.length === 0 ? [] : membersWithContents(after, nodeFiles, view, errors.report);
  rejectCountedAddresses(after.settings, errors.report);
  return { after, updated, errors: errors.list() };
}

function membersWithContents(
  group: Group,
  nodeFiles: NonNullable<CommonFields["nodeFiles"]>,
  view: InventoryView,
  report: Report,
): NodeUpdate[] {
  const { directory } = view;
  const lineage = lineagesOf((name) => (name === group.name ? group : directory.group(name)));
  const mark = secretMarker(view, { lineage, siteFiles: directory.siteFiles() });
  return directory.nodes().flatMap((before) => {
    const inherited = nodeFiles.filter(({ path }) => inheritsFile(before, group.name, path, { lineage }));
    const after = mark(withOwnContents(before, inherited, report), before);
    return isSameSettings(before.settings, after.settings) ? [] : { before, after };
  });
}

/** Returns the files of a request whose local source suggests that they are private. */
export function suspectsOf({ privateFiles = [] }: CommonFields): Suspect[] {
  return privateFiles.map((path) => ({
    path,
    reason: "other users cannot read the local file",
    isByMode: true,
  }));
}

export function validateGroupNames(
  request: CommonFields,
  { directory }: InventoryView,
  report: Report,
): void {
  for (const field of ["groups", "addGroups", "removeGroups"] as const)
    validateGroupList(request[field] ?? [], directory, below(report, [field]));
}

function validateGroupList(groups: readonly string[], directory: Directory, report: Report): void {
  if (groups.includes(allGroup)) report([], allIsImplied);
  const unknown = groups.filter((name) => name !== allGroup && directory.group(name) === undefined);
  for (const group of unknown.slice(0, limits.errors))
    report([], `there is no group ${group}; ${unknownGroupAdvice(group, directory)}`);
}

function unknownGroupAdvice(group: string, directory: Directory): string {
  const known = directory.groups().flatMap(({ name }) => (name === allGroup ? [] : name));
  const existing = `existing groups: ${known.join(", ") || "none"}`;
  const validName = nameError("group", group) === undefined ? group : toLabel(group);
  if (validName === undefined || nameError("group", validName) !== undefined) return existing;
  if (directory.group(validName) !== undefined) return `did you mean ${validName}?`;
  return `${existing} (create it with provision add-group ${validName})`;
}

export type CommonValues = Omit<Group, "name" | "groups">;

/** Validates the fields that nodes and groups have in common, and returns a function that applies them. */
export function commonEditor(
  request: CommonFields,
  view: InventoryView,
  report: Report,
): (before: CommonValues) => CommonValues {
  const newOptions =
    request.options === undefined ? undefined : decodeOptions(request.options, below(report, ["options"]));
  validateValues(request, view, report);
  for (const message of (request.addKernelArguments ?? []).flatMap((text) => newArgumentError(text) ?? []))
    report(["addKernelArguments"], message);
  const editSettings = settingsEditor(request, report);
  return (before) => {
    const image = request.image === undefined ? before.image : (request.image ?? undefined);
    const loader = request.loader === undefined ? before.loader : (request.loader ?? undefined);
    const options = newOptions ?? before.options ?? [];
    const settings = editSettings(before.settings);
    return {
      ...(image === undefined ? {} : { image }),
      ...(loader === undefined ? {} : { loader }),
      kernelArguments: request.kernelArguments ?? before.kernelArguments,
      ...(before.omittedKernelArguments && { omittedKernelArguments: before.omittedKernelArguments }),
      ...(options.length === 0 ? {} : { options }),
      ...(settings === undefined ? {} : { settings }),
    };
  };
}

/** Returns the valid options, sorted by code. */
function decodeOptions(values: readonly OptionValue[], report: Report): DhcpOption[] {
  const options = new Map<number, DhcpOption>();
  for (const [index, { code, hex }] of values.entries()) {
    const option = { code, value: new Uint8Array(Buffer.from(hex, "hex")) };
    const message = options.has(code) ? `option ${code} is set twice` : optionError(option);
    if (message === undefined) options.set(code, option);
    else report([String(index)], message);
  }
  return [...options.values()].sort((left, right) => left.code - right.code);
}

type Tree = { readonly [key: string]: unknown };

/**
 * Returns a function that applies `settings` and `settingEdits`. Nodes that shared one settings object share the result too. If the result
 * is invalid, it is reported and the old settings are returned.
 */
export function settingsEditor(
  { settings, settingEdits = [] }: Pick<CommonFields, "settings" | "settingEdits">,
  report: Report,
): (before: Settings | undefined) => Settings | undefined {
  for (const [index, { op, path }] of settingEdits.entries()) {
    if ((op === "unset" && shapeAt(path) === undefined) || path.length > limits.nesting)
      report(["settingEdits", String(index), "path"], `there is no setting ${pathText(path)}`);
  }
  const apply = (before: Settings | undefined): Settings | undefined => {
    let tree: Tree | undefined = (settings === undefined ? before : settings) ?? {};
    const copies = new Set<Tree>();
    for (const edit of settingEdits.filter(({ path }) => path.length <= limits.nesting))
      tree =
        edit.op === "set"
          ? withValue(tree, edit.path, edit.value, copies)
          : withValue(tree, pathToUnset(edit.path, before), undefined, copies);
    const read = readSettings(tree ?? {});
    if ("settings" in read) return Object.keys(read.settings).length === 0 ? undefined : read.settings;
    for (const { path, message } of read.errors) report(["settings", ...path], message);
    return before;
  };
  const results = new Map<Settings | undefined, Settings | undefined>();
  return (before) => {
    if (settings === undefined && settingEdits.length === 0) return before;
    if (!results.has(before)) results.set(before, apply(before));
    return results.get(before);
  };
}

/**
 * Resolves the ambiguous path `files.PATH.link`. It means a file named PATH.link if that file is defined and PATH is not a link,
 * and otherwise the field `link` of the file PATH.
 */
function pathToUnset(path: readonly string[], { files = {} }: Settings = {}): readonly string[] {
  const entry = fileNamedLink(path);
  const isEntry = entry !== undefined && Object.hasOwn(files, entry[1]);
  return isEntry && files[path[1] ?? ""]?.link === undefined ? entry : path;
}

/**
 * Returns a copy of the tree with the value at this path. An undefined value is removed, with the parents that become empty.
 * `copies` holds the maps that earlier edits have copied; they are updated in place.
 */
function withValue(
  tree: Tree | undefined,
  [key = "", ...rest]: readonly string[],
  value: unknown,
  copies: Set<Tree>,
): Tree | undefined {
  const inside = tree === undefined || !Object.hasOwn(tree, key) ? undefined : tree[key];
  const below = typeof inside === "object" && inside !== null ? (inside as Tree) : undefined;
  const next = rest.length === 0 ? value : withValue(below, rest, value, copies);
  if (next !== undefined) {
    const copy = tree !== undefined && copies.has(tree) ? tree : { ...tree };
    copies.add(copy);
    // An assignment would take the key `__proto__` for the prototype.
    return Object.defineProperty(copy, key, {
      value: next,
      enumerable: true,
      writable: true,
      configurable: true,
    });
  }
  if (tree === undefined || !Object.hasOwn(tree, key)) return tree;
  const others = Object.entries(tree).filter(([each]) => each !== key);
  return others.length === 0 ? undefined : Object.fromEntries(others);
}
