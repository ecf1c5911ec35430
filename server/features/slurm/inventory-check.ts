import { foldNames, namesOf } from "../../../common/fold-names.ts";
import { AppError, orUndefined } from "../../base/lib/errors.ts";
import type { Directory } from "../../state/model/directory.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { joinedGroups } from "../../state/model/lineage.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { syntaxError } from "./client.ts";
import type { SlurmCluster } from "./cluster.ts";
import { expandHostList, isDefaultsName, parseConf } from "./conf-syntax.ts";
import { checkNoJobs } from "./job-check.ts";
import { lastGoodSite } from "./last-good.ts";
import { findPinned, headImages } from "./pinned-images.ts";
import { slurmConf } from "./slurm-conf.ts";
import type { SlurmSupervisor } from "./supervisor.ts";

type Deps = {
  cluster: SlurmCluster;
  directory: Directory;
  catalog: ImageCatalog;
  /** Returns undefined if no head is running. */
  supervisor: () => SlurmSupervisor | undefined;
  mayBeRunning: (node: ClusterNode) => boolean;
};

/**
 * Refuses an inventory with which the controller or a Slurm node would not start, or which would end jobs. It looks only at what
 * differs from the present inventory, so that an existing problem blocks no other change.
 * @throws AppError("conflict")
 */
export async function checkSlurmInventory(deps: Deps, proposed: Directory): Promise<void> {
  const { cluster, directory } = deps;
  if (cluster.setup === undefined || cluster.beingDisabled === "all" || proposed === directory) return;
  const isBlockedIn = (node: ClusterNode | undefined, each: Directory): boolean =>
    node !== undefined &&
    blockedDirectory(node, each) !== undefined &&
    cluster.roleOf(node, each) !== undefined;
  const blocked = proposed
    .nodes()
    .filter((node) => isBlockedIn(node, proposed) && !isBlockedIn(directory.byId(node.id), directory));
  checkDirectories(blocked, proposed);
  await checkJobs(deps, proposed);
  if (!cluster.runsController) return;
  const enabledIn = (each: Directory): ClusterNode[] =>
    each.nodes().filter((node) => cluster.roleOf(node, each) === "compute");
  const [before, after] = [enabledIn(directory), enabledIn(proposed)];
  const names = (nodes: readonly ClusterNode[]): Set<string> => new Set(nodes.map(({ name }) => name));
  const conf = cluster.siteConf({ directory: proposed });
  checkJoining(cluster, names(after).difference(names(before)), conf);
  checkLeaving(cluster, names(before).difference(names(after)), conf);
  const known = new Set(before.flatMap((node) => parametersOf(node, directory)));
  const unknown = new Set(after.flatMap((node) => parametersOf(node, proposed))).difference(known);
  if (unknown.size > 0) await checkParameters(deps, [...unknown]);
}

/** Slurm ends the jobs of a node that leaves it or gets another name. The removal of a running node must be forced anyway. */
async function checkJobs(
  { cluster, directory, supervisor, mayBeRunning }: Deps,
  proposed: Directory,
): Promise<void> {
  const { beingDisabled } = cluster;
  const leaving = directory.nodes().filter((node) => {
    const next = proposed.byId(node.id);
    if (next === undefined || !mayBeRunning(node) || !cluster.isMember(node)) return false;
    if (beingDisabled === "all" || beingDisabled?.has(node.id) === true) return false;
    return (
      cluster.roleOf(next, proposed) !== "compute" || (cluster.runsController && next.name !== node.name)
    );
  });
  const override = `first run provision slurm disable ${namesOf(leaving)} --discard-jobs`;
  await checkNoJobs(supervisor(), { nodes: () => leaving, override });
}

/** Returns a warning if Slurm nodes have a group as a feature, for a change that takes the group's name away. */
export function lostFeatureWarnings(cluster: SlurmCluster, group: string, directory: Directory): string[] {
  if (cluster.setup === undefined || !cluster.runsController) return [];
  const members = cluster
    .members()
    .filter(({ groups }) => joinedGroups(directory.lineage(groups)).includes(group));
  if (members.length === 0) return [];
  const { name, text } = cluster.siteConf();
  const users = featuresIn(text).has(group) ? `${name}, which selects nodes by it, and ` : "";
  return [
    `Slurm loses the feature ${group} of ${namesOf(members)}; update ${users}jobs with --constraint=${group}`,
  ];
}

/** Returns the features by which a site's file selects nodes, with NodeSet or with feature{NAME} in a list. */
function featuresIn(conf: string): Set<string> {
  const { settings, records } = parseConf(conf);
  const ofSets = records
    .filter((pairs) => pairs.has("nodeset"))
    .flatMap((pairs) => pairs.get("feature") ?? []);
  const values = [settings, ...records].flatMap((pairs) => [...pairs.values()]);
  const ofLists = values.flatMap((value) => value.match(/(?<=feature\{)[^}]*/g) ?? []);
  return new Set([...ofSets, ...ofLists].flatMap((text) => text.match(/[\w.-]+/g) ?? []));
}

/** Slurm nodes get files in these directories, which an image may lack. Provision's other files share their parents. */
const nodeDirectories = [
  "/etc/slurm",
  "/etc/systemd/system/munge.service.d",
  "/etc/systemd/system/slurmd.service.d",
];

function blockedDirectory(node: ClusterNode, directory: Directory): string | undefined {
  const { files, boot } = effectiveSettings(node, directory);
  return boot === "local" ? undefined : nodeDirectories.find((path) => files?.[path] !== undefined);
}

/** @throws AppError("conflict") if the `files` setting of one of these Slurm nodes replaces a directory that Slurm needs */
export function checkDirectories(nodes: readonly ClusterNode[], directory: Directory): void {
  for (const [path, some] of Map.groupBy(nodes, (node) => blockedDirectory(node, directory))) {
    if (path === undefined) continue;
    const message = `${path} cannot be a link or a file on ${namesOf(some)}, because Slurm's files are installed in it`;
    throw new AppError("conflict", message, {
      hint: "remove it from the setting files, or give those nodes the setting slurm.enabled=false",
    });
  }
}

/** @throws AppError("conflict") if Slurm cannot have nodes with these names */
export function checkJoining(
  cluster: SlurmCluster,
  names: ReadonlySet<string>,
  conf = cluster.siteConf(),
): void {
  const hint = "choose another name, or give the node the setting slurm.enabled=false";
  const reserved = [...names].find(isDefaultsName);
  if (reserved !== undefined) throw new AppError("conflict", reservedNameError(reserved), { hint });
  const taken = namedInSite(cluster, conf.text, names, ["nodename", "nodeset"]);
  if (taken === undefined) return;
  const message = `${conf.name} already defines ${taken} with NodeName or NodeSet, so the Slurm controller would not start`;
  throw new AppError("conflict", message, { hint: `remove that line, ${hint}` });
}

export function reservedNameError(name: string): string {
  return `the node ${name} cannot be a Slurm node, because Slurm reserves that name`;
}

function checkLeaving(
  cluster: SlurmCluster,
  names: ReadonlySet<string>,
  conf: { text: string; name: string },
): void {
  const named = namedInSite(cluster, conf.text, names, ["nodes", "downnodes", "suspendexcnodes"]);
  if (named === undefined) return;
  const files = `${conf.name}${cluster.confError === undefined ? "" : " or its last good version"}`;
  throw new AppError("conflict", `cannot take ${named} out of Slurm while ${files} names it`, {
    hint: `remove ${named} from that file first, and check provision slurm status`,
  });
}

/** Returns those of `names` that the site lists under one of these keys, as a range. */
function namedInSite(
  { layout, confError }: SlurmCluster,
  conf: string,
  names: ReadonlySet<string>,
  keys: readonly string[],
): string | undefined {
  if (names.size === 0) return undefined;
  const texts = [conf, confError === undefined ? "" : lastGoodSite(layout).conf];
  const lists = texts
    .map(parseConf)
    .flatMap(({ settings, records }) => [settings, ...records])
    .flatMap((pairs) => keys.flatMap((key) => pairs.get(key) ?? []));
  // An entry of SuspendExcNodes can end with a count, and a list can have functions such as feature{gpu}.
  const plain = lists.map((list) => list.replaceAll(/:\d+|\w+\{[^}]*\}/g, ""));
  const found = new Set(plain.flatMap((list) => orUndefined(() => expandHostList(list)) ?? [])).intersection(
    names,
  );
  return found.size === 0 ? undefined : foldNames([...found]);
}

function parametersOf(node: ClusterNode, directory: Directory): readonly string[] {
  return effectiveSettings(node, directory).slurm?.parameters ?? [];
}

/** Lets Slurm parse each parameter on the line of an invented node. */
async function checkParameters({ cluster, catalog }: Deps, parameters: readonly string[]): Promise<void> {
  const { head, layout, pinned } = cluster;
  const references = new Set(cluster.members().map((node) => cluster.imageOf(node)));
  const ofNodes = [...references].flatMap((each) => catalog.find(each, hostArchitecture) ?? []);
  const image = headImages(pinned, [...findPinned(pinned, catalog), ...ofNodes])?.controller;
  if (image === undefined) return;
  const nodes = parameters.map((parameter, index) => ({
    name: `n${index}`,
    address: `n${index}`,
    groups: [],
    hardware: undefined,
    parameters: [parameter],
  }));
  const error = await syntaxError(layout, image, slurmConf({ head, nodes, site: "" }));
  if (error !== undefined)
    throw new AppError("conflict", `Slurm rejects the setting slurm.parameters: ${error}`, {
      hint: "see NODE CONFIGURATION in slurm.conf(5)",
    });
}
