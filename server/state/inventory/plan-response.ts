import { createHash } from "node:crypto";
import { AppError } from "../../base/lib/errors.ts";
import { mapInSteps, sortInSteps, type Steps } from "../../base/lib/steps.ts";
import { namesText } from "../model/names-text.ts";
import type { PlanResponse, PlannedChange } from "../model/responses/changes.ts";
import type { Directory } from "../model/directory.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { inherited } from "../model/inherited.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import type { ClusterNode } from "../model/node.ts";
import { linesKept } from "./change.ts";
import { reassignedNodes } from "./machines.ts";
import type { Target } from "./target.ts";
import { diffGroup, diffNode, diffService, settingValues, valueChanges, type Values } from "./diff.ts";
import { updatedTemplates } from "./site-file-change.ts";

/** Returns a hash that changes with the file's text and with `newest`, the number of the latest inventory change. */
export function planHash(newest: number, text: string): string {
  return createHash("sha256").update(`${newest}\n${text}`).digest("hex").slice(0, 16);
}

/** Builds the plan for a target: the changes, and the nodes that need a reboot. */
export function* planResponse(
  target: Target,
  directory: Directory,
  { hash, isUp }: { hash: string; isUp: (node: ClusterNode) => boolean },
): Steps<PlanResponse> {
  const { added, updated, removed, savedGroups, removedGroups, secret } = target;
  const groups = [
    ...savedGroups.map(({ before, after }) => diffGroup(before, after, secret)),
    ...removedGroups.map((group) => diffGroup(group, undefined, secret)),
  ];
  const nodes = [
    ...(yield* mapInSteps(added, (node) => markChosen(diffNode(undefined, node, secret), target))),
    ...(yield* mapInSteps(updated, ({ before, after }) => diffNode(before, after, secret))),
    ...(yield* mapInSteps(removed, (node) => diffNode(node, undefined, secret))),
  ];
  const services = [
    ...target.savedServices.map(({ before, after }) => diffService(before, after)),
    ...target.removedServices.map((service) => diffService(service, undefined)),
  ];
  const byName = (one: { name: string }, other: { name: string }): number =>
    naturalOrder(one.name, other.name);
  return {
    hash,
    groups: groups.sort(byName),
    nodes: yield* sortInSteps(nodes, byName),
    ...(services.length === 0 ? {} : { services: services.sort(byName) }),
    reboots: yield* rebootsOf(target, directory, isUp),
    ...runningNodesOf(target, directory, isUp),
    applied: false,
  };
}

/** Returns the nodes that are up and that a change may affect only with `force`. */
export function runningNodesOf(
  { removed, updated, directory: proposed }: Target,
  stored: Directory,
  isUp: (node: ClusterNode) => boolean,
): Pick<PlanResponse, "protected" | "reassigned"> {
  const running = (nodes: readonly ClusterNode[]): string[] => nodes.filter(isUp).map(({ name }) => name);
  const reassigned = running(reassignedNodes(updated, { stored, proposed }));
  return { protected: running(removed), ...(reassigned.length === 0 ? {} : { reassigned }) };
}

function markChosen(node: PlannedChange, { chosenAddresses }: Target): PlannedChange {
  if (!chosenAddresses.has(node.name)) return node;
  return {
    ...node,
    values: node.values.map((value) => (value.path === "ip" ? { ...value, chosen: true } : value)),
  };
}

/** Nodes that stay and of which something is another that they take over only when they boot. */
function* rebootsOf(
  { directory, secret, siteFiles }: Target,
  former: Directory,
  isUp: (node: ClusterNode) => boolean,
): Steps<PlanResponse["reboots"]> {
  const templatesOf = updatedTemplates(siteFiles, directory);
  const reboots = yield* mapInSteps(directory.nodes(), (after) => {
    const before = former.byId(after.id);
    if (before === undefined) return [];
    const because = valueChanges(
      bootValues(before, former, secret),
      bootValues(after, directory, secret),
    ).map(({ path }) => path);
    because.push(...templatesOf(after));
    return because.length === 0 ? [] : [{ node: after.name, up: isUp(before), because }];
  });
  return reboots.flat();
}

/** Returns the effective values of a node that take effect only at boot. */
function bootValues(node: ClusterNode, directory: Directory, secret: ReadonlySet<string>): Values {
  const values: (readonly [string, unknown])[] = [
    ["name", node.name],
    ["ip", node.ip],
    ["image", inherited("image", node, directory, { image: "" }).value],
    [
      "kernelArguments",
      [
        ...directory
          .lineage(node.groups)
          .toReversed()
          .flatMap(({ group }) => group.kernelArguments),
        ...node.kernelArguments,
      ],
    ],
    ...settingValues(effectiveSettings(node, directory), secret).filter(
      ([path]) => !path.startsWith("settings.bmc"),
    ),
  ];
  return new Map(values);
}

/** Nodes that a target touches: those whose files have to be rendered to know that they can be. */
export function touchedNodes(
  { added, updated, directory }: Target,
  { reboots }: PlanResponse,
): ClusterNode[] {
  const names = new Set([
    ...added.map(({ name }) => name),
    ...updated.map(({ after }) => after.name),
    ...reboots.map(({ node }) => node),
  ]);
  return directory.nodes().filter((node) => names.has(node.name));
}

/** Removes the changes that live updates apply from the reasons to reboot. */
export function withLiveUpdates(answer: PlanResponse): PlanResponse {
  const reboots = answer.reboots.flatMap((reboot) => {
    const because = reboot.because.filter(
      (path) => !reboot.up || !/^settings\.(?:files|variables)\.|^templates\//.test(path),
    );
    return because.length === 0 ? [] : [{ ...reboot, because }];
  });
  return { ...answer, reboots };
}

/** True where carrying it out would change nothing. */
export function isEmptyPlan({ groups, nodes, services, siteFiles }: PlanResponse): boolean {
  return groups.length === 0 && nodes.length === 0 && services === undefined && siteFiles === undefined;
}

/** @throws AppError("conflict") if the plan differs from the reviewed one, or would remove or reassign nodes that are up */
export function checkPlan(
  answer: PlanResponse,
  { plan, force, dryRun }: { plan?: string; force?: boolean; dryRun?: boolean },
): void {
  if (plan !== undefined && plan !== answer.hash) {
    throw new AppError("conflict", `the inventory or the file has changed since plan ${plan} was created`, {
      hint: "create a new plan, review it and apply that one",
    });
  }
  if (force === true || dryRun === true) return;
  const refuse = (what: string, names: readonly string[] = []): void => {
    if (names.length === 0) return;
    throw new AppError("conflict", `this change would ${what} nodes that are up: ${namesText(names)}`, {
      hint: "shut them down first, or force the change",
      reason: { code: "node-is-up" },
    });
  };
  refuse("remove", answer.protected);
  refuse("exchange the machines of", answer.reassigned);
}

/** Describes the first changes of a plan for the history, one line per value: `n001: settings.bonds.bond0.mode "active-backup" -> "802.3ad"`. */
export function linesOf({
  groups,
  nodes,
  services = [],
  siteFiles = [],
}: Pick<PlanResponse, "siteFiles" | "groups" | "nodes" | "services">): string[] {
  const linesFor =
    (kind: string) =>
    (each: PlannedChange): string[] => {
      const name = kind + each.name;
      const head = each.renamedFrom === undefined ? [] : [`${name}: renamed from ${each.renamedFrom}`];
      if (each.change !== "changed") return [`${name}: ${each.change}`];
      const values = each.values.map(
        ({ path, before, after }) => `${name}: ${path} ${shown(before)} -> ${shown(after)}`,
      );
      return [...head, ...values];
    };
  return [
    ...groups.flatMap(linesFor("group ")),
    ...services.flatMap(linesFor("service ")),
    ...siteFiles.map(({ path, change }) => `${path}: ${change}`),
    ...nodes.slice(0, linesKept).flatMap(linesFor("")),
  ];
}

function shown(value: unknown): string {
  if (value === undefined) return "none";
  const text = typeof value === "string" ? value : JSON.stringify(value);
  return /\p{Cc}/u.test(text) || text.length > 200 ? `(${text.length} characters)` : text;
}
