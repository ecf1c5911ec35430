// This module finds what the running cluster would lose in a takeover, however well the standby is prepared.
import { foldNames } from "../../common/fold-names.ts";
import { rootFormOf } from "../boot/root-arguments.ts";
import { isOnSharedStorage } from "../heads/mirror/machine-checks.ts";
import { parseListen } from "../model/http-service.ts";
import { cachedFind } from "../model/image.ts";
import type { ClusterNode } from "../model/node.ts";
import type { PairProblem } from "../model/responses/heads.ts";
import { portableSinceMs } from "../nfs/portable-roots.ts";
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
  bootScripts,
  portableRoots,
}: Core): PairProblem[] {
  const [planOf, find] = [bootScripts.planner(), cachedFind(catalog)];
  const sinceMs = portableSinceMs(config.stateDirectory);
  const causeOf = (node: ClusterNode): keyof typeof rootCauses | undefined => {
    const { phase, image: booted } = tracker.bootFactsOf(node);
    const image = booted === undefined ? undefined : find(booted);
    if (image === undefined || !["starting", "root", "up"].includes(phase)) return undefined;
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

/** Returns the written data that only one head has. */
export function storageProblems({ config, slurm }: Core): PairProblem[] {
  const { sharedDirectory, sharedSource, exports, nfs } = config;
  const own = [{ path: sharedDirectory, source: sharedSource }, ...exports]
    .filter(({ path, source }) => nfs.backend !== "none" && source === undefined && !isOnSharedStorage(path))
    .map(({ path }) => path);
  const problems: PairProblem[] = [];
  if (own.length > 0) {
    problems.push({
      message: `only this head has the files in ${own.join(", ")}; after a takeover, nodes get errors or the other head's directory`,
      hint: "move them to a file server, and set sharedSource, or source under exports",
      blocks: false,
    });
  }
  if (slurm.setup !== undefined && !isOnSharedStorage(slurm.layout.queue)) {
    problems.push({
      message:
        slurm.setup.accounting === true
          ? "Slurm's queue and accounting database are on one head, so Slurm does not run while the other head is active"
          : "Slurm's queue is on one head, so the controller does not run while the other head is active",
      hint: "mount a directory of a file server on both heads, and set slurmDirectory",
      blocks: false,
    });
  }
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
