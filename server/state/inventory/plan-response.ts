import { createHash } from "node:crypto";
import { mapInSlices } from "../../base/lib/slices.ts";
import { AppError } from "../../base/lib/errors.ts";
import { option } from "../dhcp-options/option-table.ts";
import type { PlanResponse, PlannedChange } from "../model/responses/changes.ts";
import type { Directory } from "../model/directory.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { argumentLevels, keptArguments, omittedArguments } from "../model/kernel-arguments.ts";
import { inherited } from "../model/inherited.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { lineagesOf } from "../model/lineage.ts";
import { filesNeedingReboot } from "./boot-configuration.ts";
import { filesOf } from "./file-access.ts";
import type { Change } from "./change.ts";
import { reassignedNodes } from "./machines.ts";
import type { Target } from "./target.ts";
import {
  allFiles,
  diffGroup,
  diffNode,
  diffService,
  optionValue,
  type SecretFiles,
  settingValues,
  valueChanges,
  type Values,
} from "./diff.ts";
import { updatedTemplates } from "./site-file-change.ts";

/** Returns a hash that changes with the file's text and with `newest`, the number of the latest inventory change. */
export function planHash(newest: number, text: string): string {
  return createHash("sha256").update(`${newest}\n${text}`).digest("hex").slice(0, 16);
}

/** Builds the plan for a target: the changes, and the nodes that need a reboot. */
export async function planResponse(
  target: Target,
  directory: Directory,
  { hash, isUp }: { hash: string; isUp: (node: ClusterNode) => boolean },
): Promise<PlanResponse> {
  const { groups, nodes, services } = differencesOf(target, target.secret);
  const byName = (one: { name: string }, other: { name: string }): number =>
    naturalOrder(one.name, other.name);
  return {
    hash,
    groups: groups.toSorted(byName),
    nodes: nodes.map((node) => markChosen(node, target)).toSorted(byName),
    ...(services && { services: services.toSorted(byName) }),
    ...(await effectsOf(target, directory, isUp, target.directory)),
    ...runningNodesOf(target, { stored: directory, proposed: target.directory }, isUp),
    applied: false,
  };
}

/** Returns the old and new values of a change. */
export function differencesOf(
  change: Change,
  secret: SecretFiles,
): Pick<PlanResponse, "groups" | "nodes" | "services"> {
  const { added, updated, removed, savedGroups, removedGroups } = change;
  const renamed = change.renamesGroup === true ? removedGroups[0] : undefined;
  const groups = [
    ...savedGroups.map(({ before = renamed, after }) => diffGroup(before, after, secret)),
    ...removedGroups.flatMap((group) => (group === renamed ? [] : diffGroup(group, undefined, secret))),
  ];
  const nodes = [
    ...added.map((node) => diffNode(undefined, node, secret)),
    ...updated.map(({ before, after }) => diffNode(before, after, secret)),
    ...removed.map((node) => diffNode(node, undefined, secret)),
  ];
  const services = [
    ...change.savedServices.map(({ before, after }) => diffService(before, after)),
    ...change.removedServices.map((service) => diffService(service, undefined)),
  ];
  return services.length === 0 ? { groups, nodes } : { groups, nodes, services };
}

/** Returns the nodes that are up and that a change may affect only with `force`. */
export function runningNodesOf(
  { removed, updated }: Change,
  { stored, proposed }: { stored: Directory; proposed: Directory },
  isUp: (node: ClusterNode) => boolean,
): Pick<PlanResponse, "protected" | "reassigned"> {
  const running = (nodes: readonly ClusterNode[]): string[] => nodes.filter(isUp).map(({ name }) => name);
  const reassigned = running(reassignedNodes(updated, { stored, proposed }));
  return { protected: running(removed), ...(reassigned.length === 0 ? {} : { reassigned }) };
}

function markChosen(node: PlannedChange, { chosenAddresses }: Target): PlannedChange {
  if (node.change !== "added" || !chosenAddresses.has(node.name)) return node;
  return {
    ...node,
    values: node.values.map((value) => (value.path === "ip" ? { ...value, chosen: true } : value)),
  };
}

/** Returns the nodes that inherit a change, and those that need a boot for it. `proposed` is required if site files change. */
export async function effectsOf(
  { updated, removed, savedGroups, removedGroups, siteFiles }: Change,
  stored: Directory,
  isUp: (node: ClusterNode) => boolean,
  proposed: Directory = withGroups(stored, { savedGroups, removedGroups }),
): Promise<Pick<PlanResponse, "inheritedBy" | "reboots">> {
  const changedGroups = new Set(
    [...savedGroups.map(({ after }) => after), ...removedGroups].map(({ name }) => name),
  );
  const inherits = ({ groups }: ClusterNode, { lineage }: Directory): boolean =>
    lineage(groups).some(({ group }) => changedGroups.has(group.name));
  const templatesOf = updatedTemplates(siteFiles, proposed);
  const replacements = new Map(updated.map(({ before, after }) => [before, after]));
  const needingReboot = filesNeedingReboot();
  const gone = new Set(removed);
  const inheritedBy: string[] = [];
  const reboots: PlanResponse["reboots"][number][] = [];
  const isShared = changedGroups.size + siteFiles.length > 0;
  await mapInSlices(isShared ? stored.nodes() : replacements.keys(), (before) => {
    if (gone.has(before)) return;
    const after = replacements.get(before) ?? before;
    const inheritsChange = inherits(before, stored) || inherits(after, proposed);
    if (inheritsChange) inheritedBy.push(after.name);
    const values =
      inheritsChange || after !== before
        ? valueChanges(bootValues(before, stored), bootValues(after, proposed))
        : [];
    const files =
      values.length > 0 && isUp(before)
        ? needingReboot(filesOf(before, stored), filesOf(after, proposed))
        : [];
    const because = [...values.map(({ path }) => path), ...templatesOf(after), ...files];
    if (because.length > 0) reboots.push({ node: after.name, up: isUp(before), because });
  });
  // A renamed node belongs at the position of its new name.
  const sorted = reboots.toSorted((one, other) => naturalOrder(one.node, other.node));
  return inheritedBy.length === 0 ? { reboots: sorted } : { inheritedBy, reboots: sorted };
}

/** Returns a directory in which only the inheritance follows a change. It needs no new indexes. */
export function withGroups(
  stored: Directory,
  { savedGroups, removedGroups }: Pick<Change, "savedGroups" | "removedGroups">,
): Directory {
  if (savedGroups.length + removedGroups.length === 0) return stored;
  const changed = new Map<string, Group | undefined>([
    ...savedGroups.map(({ after }) => [after.name, after] as const),
    ...removedGroups.map(({ name }) => [name, undefined] as const),
  ]);
  const group = (name: string): Group | undefined =>
    changed.has(name) ? changed.get(name) : stored.group(name);
  return { ...stored, group, lineage: lineagesOf(group) };
}

/** Returns the effective values of a node that take effect only at boot. */
function bootValues(node: ClusterNode, directory: Directory): Values {
  const levels = argumentLevels(node, directory);
  // A node tests its MTU against the switch only at boot. The other DHCP options come with the next lease.
  const mtu = [node, ...directory.lineage(node.groups).map(({ group }) => group)]
    .flatMap(({ options = [] }) => options)
    .find(({ code }) => code === option.mtu.code);
  const values: (readonly [string, unknown])[] = [
    ["name", node.name],
    ["ip", node.ip],
    ["image", inherited("image", node, directory, { image: "" }).value],
    ["kernelArguments", [keptArguments(levels).flat(), omittedArguments(levels)]],
    ...settingValues(effectiveSettings(node, directory), allFiles).filter(
      ([path]) => !path.startsWith("settings.bmc"),
    ),
  ];
  if (mtu !== undefined) values.push(optionValue(mtu));
  return new Map(values);
}

/** Removes the changes that live updates apply from the reasons to reboot. */
export function withLiveUpdates<Answer extends Pick<PlanResponse, "reboots">>(answer: Answer): Answer {
  const reboots = answer.reboots.flatMap((reboot) => {
    const because = reboot.because.filter(
      (path) =>
        !reboot.up ||
        !/^settings\.(?:files|hosts|variables|healthChecks|timezone|locale|rootPassword)\b|^templates\//.test(
          path,
        ),
    );
    return because.length === 0 ? [] : [{ ...reboot, because }];
  });
  return { ...answer, reboots };
}

/** True where carrying it out would change nothing. */
export function isEmptyPlan({ groups, nodes, services, siteFiles }: PlanResponse): boolean {
  return groups.length === 0 && nodes.length === 0 && services === undefined && siteFiles === undefined;
}

/** @throws AppError("conflict") if the plan differs from the reviewed one */
export function checkPlan({ hash }: PlanResponse, reviewed: string | undefined): void {
  if (reviewed === undefined || reviewed === hash) return;
  throw new AppError("conflict", `the inventory or the file has changed since plan ${reviewed} was created`, {
    hint: "create a new plan, review it and apply that one",
  });
}
