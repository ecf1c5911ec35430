import { foldNames } from "../../../common/fold-names.ts";
import { type Change, type InventoryView, noChange } from "../../state/inventory/change.ts";
import { allFiles, diffGroup, isEmptyDiff } from "../../state/inventory/diff.ts";
import { editGroup } from "../../state/inventory/edit.ts";
import { replaceGroups } from "../../state/inventory/group-references.ts";
import { removalWarnings } from "../../state/inventory/list-edits.ts";
import { keptContentWarnings } from "../../state/inventory/node-files.ts";
import { validateChange } from "../../state/inventory/validate/change.ts";
import { below, ErrorList } from "../../state/inventory/validate/report.ts";
import { validateBackends } from "../../state/inventory/validate/services.ts";
import { existingNodesOfRange } from "../../state/model/node-lookup.ts";
import { bondWarnings } from "../../nodes/overlay/bond-warnings.ts";
import { ineffectiveFiles } from "../../state/inventory/validate/ineffective-files.ts";
import type { Inventory } from "../../state/inventory/inventory.ts";
import { AppError } from "../../base/lib/errors.ts";
import type {
  GroupRequest,
  RemoveGroupRequest,
  RenameGroupRequest,
} from "../../state/model/change-requests.ts";
import type { ChangeResult } from "../../state/model/responses/changes.ts";
import type { Directory } from "../../state/model/directory.ts";
import { allGroup, lineagesOf } from "../../state/model/lineage.ts";
import { namesText } from "../../state/model/names-text.ts";
import { type Group, nameError } from "../../state/model/node.ts";
import type { OverwriteCheck } from "../../state/model/operation.ts";
import type { Author } from "../../state/store/history-store.ts";
import { describeAndCommit, type ChangeDeps } from "./change-result.ts";
import type { Hooks } from "../../features/hooks.ts";

type Deps = ChangeDeps & { hooks: readonly Hooks[] };

/** Adds, updates, renames and removes groups. A change is validated for every node that inherits from the group. Errors are as in `NodeUseCases`. */
export class GroupUseCases {
  readonly #deps: Deps;
  readonly #inventory: Inventory;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#inventory = deps.inventory;
  }

  add(request: GroupRequest, author: Author): Promise<ChangeResult> {
    const { name } = request;
    return this.#inventory.exclusive((view) => {
      const message = name === allGroup ? undefined : nameError("group", name);
      if (message !== undefined)
        throw new AppError("invalid", "cannot add the group", { errors: [{ path: ["name"], message }] });
      if (view.directory.group(name) !== undefined)
        throw new AppError("conflict", `the group ${name} already exists`, {
          hint: `provision set-group ${name}`,
        });
      return this.#save(undefined, request, view, author);
    });
  }

  update(request: GroupRequest, author: Author, refuseOverwrites?: OverwriteCheck): Promise<ChangeResult> {
    return this.#inventory.exclusive(async (view) => {
      if (request.name === allGroup)
        return this.#save(view.directory.group(allGroup), request, view, author, refuseOverwrites);
      // Warewulf's profile `default` has the role of the group `all`.
      const hint =
        request.name === "default"
          ? `provision set-group ${allGroup}, which applies to every node`
          : `provision add-group ${request.name}`;
      const before = existingGroup(request.name, view.directory, hint);
      const result = await this.#save(before, request, view, author, refuseOverwrites);
      if (!isEmptyAmongNodes(before.name, view.directory)) return result;
      const warning = `the group ${before.name} has no nodes, so this change affects none`;
      return { ...result, warnings: [...(result.warnings ?? []), warning] };
    });
  }

  remove(
    { name, force = false, bmcMoved, dryRun = false }: RemoveGroupRequest,
    author: Author,
  ): Promise<ChangeResult> {
    return this.#inventory.exclusive(async (view) => {
      const { directory } = view;
      const names = [...new Set(name.split(","))];
      const groups = names.map((each) => {
        const isNode = directory.nodes().some((node) => node.name === each);
        const hint = isNode
          ? `${each} is a node; change its groups with provision set-node ${each}`
          : "provision list-groups";
        return existingGroup(each, directory, hint);
      });
      if (!force) for (const each of names) checkUnused(each, names, directory);
      const change = replaceGroups(groups, undefined, directory);
      const rejected = `cannot remove the ${names.length === 1 ? "group" : "groups"} ${names.join(", ")}`;
      const warnings = await this.#checkReplacement(change, view, rejected);
      const result = await describeAndCommit(this.#deps, change, {
        directory,
        dryRun,
        author,
        warnings,
        consent: { bmcMoved },
      });
      return { ...result, changed: names, unchanged: [], failed: [] };
    });
  }

  rename(
    { name, newName, force, dryRun = false }: RenameGroupRequest,
    author: Author,
  ): Promise<ChangeResult> {
    return this.#inventory.exclusive(async (view) => {
      const { directory } = view;
      const rejected = `cannot rename the group ${name}`;
      if (name === allGroup)
        throw new AppError("invalid", `${rejected}: every node inherits from it by that name`);
      const group = existingGroup(name, directory, "provision list-groups");
      const message = nameError("group", newName);
      if (message !== undefined)
        throw new AppError("invalid", rejected, { errors: [{ path: ["newName"], message }] });
      if (directory.group(newName) !== undefined)
        throw new AppError("conflict", `the group ${newName} already exists`);
      const change = replaceGroups([group], newName, directory);
      const warnings = await this.#checkReplacement(change, view, rejected);
      const options = {
        directory,
        dryRun,
        author,
        warnings,
        consent: { force },
        names: new Map([[name, newName]]),
      };
      const result = await describeAndCommit(this.#deps, change, options);
      for (const { afterCommit } of dryRun ? [] : this.#deps.hooks) await afterCommit?.(change);
      return { ...result, changed: [name], unchanged: [], failed: [] };
    });
  }

  /** Validates a change that takes a group's name out of the inventory, and returns its warnings. */
  async #checkReplacement(change: Change, view: InventoryView, rejected: string): Promise<string[]> {
    const { directory } = view;
    const proposed = this.#inventory.proposed(change);
    const errors = new ErrorList();
    // The values of a renamed group are valid as they are, even if a new group could not have them.
    if (change.renamesGroup !== true)
      for (const { path, message } of validateChange(change, view, proposed)) errors.report(path, message);
    for (const service of directory.services()) {
      const { nodes } = change.savedServices.find(({ before }) => before === service)?.after ?? service;
      const report = below(errors.report, ["service", service.name]);
      const count = existingNodesOfRange(service.nodes, directory).length;
      if (count === 0) continue;
      validateBackends(nodes, proposed, false, report);
      if (change.renamesGroup === true && existingNodesOfRange(nodes, proposed).length !== count)
        report(["nodes"], `${nodes} would select other nodes; list each group by its whole name`);
    }
    errors.throwIfAny(rejected);
    const warnings = await this.#inventory.validate(change);
    return [
      ...warnings,
      ...change.removedGroups.flatMap(({ name }) =>
        this.#deps.hooks.flatMap((each) => each.lostGroupWarnings?.(name, directory) ?? []),
      ),
    ];
  }

  async #save(
    before: Group | undefined,
    request: GroupRequest,
    view: InventoryView,
    author: Author,
    refuseOverwrites?: OverwriteCheck,
  ): Promise<ChangeResult> {
    const { dryRun = false } = request;
    const { after, updated } = editGroup(before, request, view);
    refuseOverwrites?.("group", [{ before, after }], request);
    const isUnchanged = updated.length === 0 && isEmptyDiff(diffGroup(before, after, allFiles));
    const change = { ...noChange, updated, savedGroups: isUnchanged ? [] : [{ before, after }] };
    const fileWarnings = await this.#inventory.validate(change);
    const warnings = [
      ...ineffectiveFiles({ groups: [after], nodes: [] }),
      ...fileWarnings,
      ...removalWarnings(request, [{ before, after }], view.directory),
      ...keptContentWarnings(before, after, view.directory),
      ...bondWarningsOf(after, view),
    ];
    const result = await describeAndCommit(this.#deps, change, {
      directory: view.directory,
      dryRun,
      author,
      warnings,
      consent: request,
    });
    const [changed, unchanged] = isUnchanged ? [[], [after.name]] : [[after.name], []];
    return { ...result, changed, unchanged, failed: [] };
  }
}

/** Returns the warnings about the bonds of a changed group's nodes. The change need not be stored. */
function bondWarningsOf(changed: Group, { directory, site }: InventoryView): string[] {
  const lineage = lineagesOf((name) => (name === changed.name ? changed : directory.group(name)));
  const members = directory
    .nodes()
    .filter(({ groups }) => lineage(groups).some(({ group }) => group === changed));
  return bondWarnings(members, { ...directory, lineage }, site);
}

/** Returns true if the cluster has nodes and none inherits from the group. A new cluster's groups are empty on purpose. */
function isEmptyAmongNodes(name: string, directory: Directory): boolean {
  const nodes = directory.nodes();
  return (
    nodes.length > 0 &&
    !nodes.some(({ groups }) => directory.lineage(groups).some(({ group }) => group.name === name))
  );
}

/** @throws AppError("not-found") with the hint */
export function existingGroup(name: string, directory: Directory, hint: string): Group {
  const group = directory.group(name);
  if (group !== undefined) return group;
  throw new AppError("not-found", `there is no group ${name}`, { hint });
}

/** @throws AppError("conflict") if the group has a node, or a child group that is not among the `removed` */
function checkUnused(name: string, removed: readonly string[], directory: Directory): void {
  const members = directory.nodes().flatMap((node) => (node.groups.includes(name) ? [node.name] : []));
  if (members.length > 0) {
    const hint = `change the groups of the nodes @${name}`;
    throw new AppError("conflict", `the group ${name} still has members: ${namesText(members)}`, {
      hint,
      reason: { code: "group-has-members", group: name },
    });
  }
  const children = directory
    .groups()
    .filter((group) => !removed.includes(group.name))
    .flatMap((group) => (group.groups?.includes(name) === true ? [group.name] : []));
  const [child] = children;
  if (child !== undefined) {
    const hint = `change the parents of the group ${child}`;
    throw new AppError("conflict", `the group ${name} is still a parent of ${foldNames(children, "@")}`, {
      hint,
      reason: { code: "group-has-children", child },
    });
  }
}
