import { foldNames } from "../../../common/fold-names.ts";
import { proposedDirectory } from "../../state/inventory/affected-nodes.ts";
import { type Change, type InventoryView, noChange } from "../../state/inventory/change.ts";
import { allFiles, diffGroup, isEmptyDiff } from "../../state/inventory/diff.ts";
import { editGroup, suspectsOf } from "../../state/inventory/edit.ts";
import { replaceGroups } from "../../state/inventory/group-references.ts";
import { removalWarnings } from "../../state/inventory/list-edits.ts";
import { below, ErrorList } from "../../state/inventory/validate/report.ts";
import { validateBackends } from "../../state/inventory/validate/services.ts";
import { existingNodesOfRange } from "../../state/model/node-lookup.ts";
import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import type {
  GroupRequest,
  RemoveGroupRequest,
  RenameGroupRequest,
} from "../../state/model/change-requests.ts";
import type { ChangeResult } from "../../state/model/responses/changes.ts";
import type { Directory } from "../../state/model/directory.ts";
import { rejection } from "../../state/model/inventory-errors.ts";
import { allGroup } from "../../state/model/lineage.ts";
import { namesText } from "../../state/model/names-text.ts";
import { type Group, nameError } from "../../state/model/node.ts";
import type { OverwriteCheck } from "../../state/model/operation.ts";
import type { Author } from "../../state/store/history-store.ts";
import { changeByCommand, type ChangeDeps, type CommandPlan } from "./change-result.ts";

/** Adds, updates, renames and removes groups. A change is validated for every node that inherits from the group. Errors are as in `NodeUseCases`. */
export class GroupUseCases {
  readonly #deps: ChangeDeps;

  constructor(deps: ChangeDeps) {
    this.#deps = deps;
  }

  add(request: GroupRequest, author: Author): Promise<ChangeResult> {
    const { name } = request;
    const plan = (view: InventoryView): CommandPlan => {
      const message = name === allGroup ? undefined : nameError("group", name);
      if (message !== undefined)
        throw new AppError("invalid", "cannot add the group", { errors: [{ path: ["name"], message }] });
      if (view.directory.group(name) !== undefined)
        throw new AppError("conflict", `the group ${name} already exists`, {
          hint: `provision set-group ${name}`,
        });
      return planSave(undefined, request, view);
    };
    return changeByCommand(this.#deps, plan, request, author);
  }

  update(request: GroupRequest, author: Author, refuseOverwrites?: OverwriteCheck): Promise<ChangeResult> {
    const { name } = request;
    const plan = (view: InventoryView): CommandPlan => {
      if (name === allGroup) return planSave(view.directory.group(allGroup), request, view, refuseOverwrites);
      // Warewulf's profile `default` has the role of the group `all`.
      const hint =
        name === "default"
          ? `provision set-group ${allGroup}, which applies to every node`
          : `provision add-group ${name}`;
      const saving = planSave(existingGroup(name, view.directory, hint), request, view, refuseOverwrites);
      if (!isEmptyAmongNodes(name, view.directory)) return saving;
      return { ...saving, warnings: [`the group ${name} has no nodes, so this change affects none`] };
    };
    return changeByCommand(this.#deps, plan, request, author);
  }

  remove(
    { name, force = false, bmcMoved, dryRun }: RemoveGroupRequest,
    author: Author,
  ): Promise<ChangeResult> {
    const plan = ({ directory }: InventoryView): CommandPlan => {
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
      return {
        change,
        errors: brokenRanges(change, directory),
        reject: `cannot remove the ${names.length === 1 ? "group" : "groups"} ${names.join(", ")}`,
        summarize: () => ({ changed: names, unchanged: [], failed: [] }),
      };
    };
    return changeByCommand(this.#deps, plan, { bmcMoved, dryRun }, author);
  }

  rename(request: RenameGroupRequest, author: Author): Promise<ChangeResult> {
    const { name, newName } = request;
    const plan = ({ directory }: InventoryView): CommandPlan => {
      const reject = `cannot rename the group ${name}`;
      if (name === allGroup)
        throw new AppError("invalid", `${reject}: every node inherits from it by that name`);
      const group = existingGroup(name, directory, "provision list-groups");
      const message = nameError("group", newName);
      if (message !== undefined)
        throw new AppError("invalid", reject, { errors: [{ path: ["newName"], message }] });
      if (directory.group(newName) !== undefined)
        throw new AppError("conflict", `the group ${newName} already exists`);
      const change = replaceGroups([group], newName, directory);
      return {
        change,
        errors: brokenRanges(change, directory),
        reject,
        summarize: () => ({ changed: [name], unchanged: [], failed: [] }),
      };
    };
    return changeByCommand(this.#deps, plan, request, author);
  }
}

function planSave(
  before: Group | undefined,
  request: GroupRequest,
  view: InventoryView,
  refuseOverwrites?: OverwriteCheck,
): CommandPlan {
  const { after, updated, errors } = editGroup(before, request, view);
  const isUnchanged = updated.length === 0 && isEmptyDiff(diffGroup(before, after, allFiles));
  const savedGroups = isUnchanged ? [] : [{ before, after }];
  return {
    change: { ...noChange, updated, savedGroups, suspects: suspectsOf(request) },
    errors,
    reject: rejection.group(request.name),
    summarize: () => {
      refuseOverwrites?.("group", [{ before, after }], request);
      const [changed, unchanged] = isUnchanged ? [[], [after.name]] : [[after.name], []];
      const warnings = removalWarnings(request, [{ before, after }], view.directory);
      return { changed, unchanged, failed: [], warnings };
    },
  };
}

/** Returns the errors of the services' ranges from which `replaceGroups` could not take a group's name. */
function brokenRanges(change: Change, directory: Directory): ValidationError[] {
  if (directory.services().length === 0) return [];
  const proposed = proposedDirectory(directory, change);
  const errors = new ErrorList();
  for (const service of directory.services()) {
    const { nodes } = change.savedServices.find(({ before }) => before === service)?.after ?? service;
    const report = below(errors.report, ["service", service.name]);
    const count = existingNodesOfRange(service.nodes, directory).length;
    if (count === 0) continue;
    validateBackends(nodes, proposed, false, report);
    if (change.renamesGroup === true && existingNodesOfRange(nodes, proposed).length !== count)
      report(["nodes"], `${nodes} would select other nodes; list each group by its whole name`);
  }
  return errors.list();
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
