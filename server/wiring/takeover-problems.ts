// This module finds what the running cluster would lose in a takeover, however well the standby is prepared.
import { foldNames } from "../../common/fold-names.ts";
import { rootFormOf } from "../netboot/boot/root-arguments.ts";
import type { Config } from "../state/config/config.ts";
import { isOnSharedStorage } from "../base/os/shared-storage.ts";
import { blockingProblem, sharingHint } from "../standby/problems.ts";
import { parseListen } from "../state/model/http-service.ts";
import { cachedFind } from "../state/model/image.ts";
import type { ClusterNode } from "../state/model/node.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";
import { runningPhases } from "../state/model/root-readers.ts";
import { portableSinceMs } from "../netboot/nfs/portable-roots.ts";
import type { Core } from "./core.ts";

/** Why a node's root would not survive, and how to change that. `RANGE` stands for the nodes. */
const rootCauses = {
  setting: [
    "the setting root is nfs-directory",
    "provision set-node RANGE --setting root=nfs && provision reboot RANGE",
  ],
  image: [
    "the image version has no verified root file",
    "build the image again with --force, then: provision reboot RANGE",
  ],
  boot: ["the boot was before the heads were paired", "provision reboot RANGE"],
} as const;

/** Returns the running nodes whose NFS file handles only this head can resolve. */
export function rootProblems({
  config,
  directory,
  tracker,
  catalog,
  bootPlans,
  portableRoots,
}: Core): PairProblem[] {
  const [planOf, find] = [bootPlans.planner(), cachedFind(catalog)];
  const sinceMs = portableSinceMs(config.stateDirectory);
  const causeOf = (node: ClusterNode): keyof typeof rootCauses | undefined => {
    const { phase, image: booted } = tracker.bootFactsOf(node);
    const image = booted === undefined ? undefined : find(booted);
    if (image === undefined || !runningPhases.has(phase)) return undefined;
    const { root } = planOf(node);
    if (root === "nfs-directory") return "setting";
    if (root !== "nfs") return undefined;
    if (rootFormOf(image, root) === "directory") return "image";
    return (tracker.bootStartMs(node) ?? 0) < sinceMs ? "boot" : undefined;
  };
  const problems = Map.groupBy(config.nfs.backend === "none" ? [] : directory.nodes(), causeOf)
    .entries()
    .flatMap(([cause, nodes]) => {
      if (cause === undefined) return [];
      const [reason, hint] = rootCauses[cause];
      const range = foldNames(nodes.map(({ name }) => name));
      const message = `${range} would lose the NFS root in a takeover, because ${reason}`;
      return [{ message, hint: hint.replaceAll("RANGE", `'${range}'`), blocks: true }];
    });
  const unmounted = portableRoots.problem();
  return [...problems, ...(unmounted === undefined ? [] : [{ message: unmounted, blocks: true }])];
}

/** Returns why the inventory or the running nodes cannot continue with an edited configuration. */
export function changeProblem(
  { config, inventory, directory, tracker, bootPlans }: Core,
  next: Config,
): PairProblem | undefined {
  try {
    inventory.checkServable(next);
  } catch (error) {
    return blockingProblem(error);
  }
  const hasNfs = config.nfs.backend !== "none";
  const changes = {
    "ports.http": config.ports.http !== next.ports.http,
    "ports.nfs": hasNfs && config.ports.nfs !== next.ports.nfs,
    "nfs.backend": hasNfs && config.nfs.backend !== next.nfs.backend && next.nfs.backend !== "auto",
  };
  const keys = Object.entries(changes).flatMap(([key, isChanged]) => (isChanged ? key : []));
  if (keys.length === 0) return undefined;
  const planOf = bootPlans.planner();
  const affected = directory
    .nodes()
    .filter((node) => runningPhases.has(tracker.bootFactsOf(node).phase))
    .filter((node) => changes["ports.http"] || planOf(node).root.startsWith("nfs"));
  if (affected.length === 0) return undefined;
  return {
    message: `${foldNames(affected.map(({ name }) => name))} would lose the head in a takeover, because ${keys.join(" and ")} has changed`,
    hint: "undo the edit, or shut these nodes down first",
    blocks: true,
  };
}

/** Returns the written data that only one head has. A takeover would leave out the exports in `lost`. */
export function storageProblems({ hooks }: Core, lost: readonly string[]): PairProblem[] {
  const problems: PairProblem[] = [];
  if (lost.length > 0) {
    problems.push({
      message: `only this head has the files in ${lost.join(", ")}, so the other head would not export them`,
      hint: sharingHint,
      blocks: false,
    });
  }
  for (const { path, message, hint } of hooks.flatMap((each) => each.writtenData?.() ?? []))
    if (!isOnSharedStorage(path)) problems.push({ message, hint, blocks: false });
  return problems;
}

/** Returns the listeners whose address stays with one machine. */
export function listenerProblems({ config, directory }: Core): PairProblem[] {
  const { api, address, ipv6 } = config;
  const onBothHeads = new Set(["0.0.0.0", "::", "::1", address, ipv6?.address]);
  const listeners = [
    ...(api.enabled ? [{ name: "the API", at: api.address, setting: "api.address" }] : []),
    ...directory.services().map(({ name, listen }) => ({
      name: `the service ${name}`,
      at: parseListen(listen)?.address,
      setting: "its listen address",
    })),
  ];
  return listeners
    .filter(({ at }) => !onBothHeads.has(at) && at?.startsWith("127.") !== true)
    .map(({ name, at, setting }) => ({
      message: `${name} listens on ${at}, which does not move to the other head`,
      hint: `set ${setting} to ${address} or 0.0.0.0`,
      blocks: false,
    }));
}
