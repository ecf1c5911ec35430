import { foldNames } from "../../common/fold-names.ts";
import { summarizeErrors } from "../model/inventory-errors.ts";
import { checkInventory } from "./validate/inventory.ts";
import { AppError, type ValidationError } from "../lib/errors.ts";
import type { SetGroupRequest } from "../model/change-requests.ts";
import { lineagesOf } from "../model/lineage.ts";
import { type Group, isNodeName } from "../model/node.ts";
import { readInherited } from "./inherited-values.ts";
import { checkKernelArguments, Faults } from "./node-values.ts";
import { readOptions } from "./option-values.ts";
import type { PlanView } from "./plan.ts";
import { readSettingEdits } from "./setting-values.ts";

/** The group that a request adds, before its values. @throws AppError */
export function newGroup(name: string, { directory }: PlanView): Group {
  if (!isNodeName(name) || name === "all") {
    const message = `${JSON.stringify(name)} is no name for a group: lower-case letters, digits, inner hyphens, not "all"`;
    throw new AppError("invalid", "cannot add the group", { faults: [{ path: ["name"], message }] });
  }
  if (directory.group(name) === undefined) return { name, kernelArguments: [] };
  throw new AppError("conflict", `there is a group ${name} already`, { hint: `provision set-group ${name}` });
}

/** A group as a request makes it, checked for every node that inherits from it. @throws AppError("invalid") with every fault */
export function planGroup(request: SetGroupRequest, before: Group, view: PlanView): Group {
  const faults = new Faults();
  const inherit = readInherited(request, view.hasImage, faults);
  checkKernelArguments(request.kernelArguments ?? [], faults);
  const options = readOptions(request.options, faults) ?? before.options ?? [];
  const settings = readSettingEdits(request, faults)(before.settings);
  const groups = request.groups === undefined ? (before.groups ?? []) : [...new Set(request.groups)];
  const after: Group = {
    name: before.name,
    ...(groups.length === 0 ? {} : { groups }),
    ...inherit(before),
    kernelArguments: request.kernelArguments ?? before.kernelArguments,
    ...(options.length === 0 ? {} : { options }),
    ...(settings === undefined ? {} : { settings }),
  };
  if (after.settings !== before.settings || groups.join() !== (before.groups ?? []).join())
    faults.addAll(checkGroup(after, view));
  faults.check(`cannot set the group ${request.name}`);
  return after;
}

/** What would be wrong with the group, and with the nodes that inherit from it. */
function checkGroup(after: Group, { directory, site }: PlanView): ValidationError[] {
  const lineage = lineagesOf((name) => (name === after.name ? after : directory.group(name)));
  const groups = [after, ...directory.groups().filter(({ name }) => name !== after.name)];
  const touched = ({ groups: names }: { groups: readonly string[] }): boolean =>
    lineage(names).some(({ group }) => group === after);
  return summarizeErrors(checkInventory({ groups, nodes: directory.nodes(), site, lineage, touched }));
}

/** @throws AppError("conflict") where nodes or groups still have it. */
export function checkUnused({ name }: Group, { directory }: PlanView): void {
  const members = directory.nodes().filter((node) => node.groups.includes(name));
  const children = directory.groups().filter((group) => group.groups?.includes(name));
  if (members.length > 0) {
    throw new AppError(
      "conflict",
      `the group ${name} still has ${foldNames(members.map((node) => node.name))}`,
      {
        hint: `provision set-node @${name} --group …`,
      },
    );
  }
  if (children.length > 0) {
    throw new AppError(
      "conflict",
      `${foldNames(
        children.map((child) => child.name),
        "@",
      )} still inherits from ${name}`,
      {
        hint: `provision set-group ${children[0]?.name} --group …`,
      },
    );
  }
}
