// The wiring of the copy of files and images between two heads.
import { join } from "node:path";
import { storeHeadName } from "../config/head-name.ts";
import { stopHaproxy } from "../frontend/haproxy-process.ts";
import { Mirror, type MirrorDeps } from "../heads/mirror/mirror.ts";
import { labOfConfig } from "../lab/paths.ts";
import { messageOf } from "../lib/errors.ts";
import type { PairProblem } from "../model/responses/heads.ts";
import { checkNfsTakeover, endLeftoverServer } from "../nfs/standby.ts";
import type { Component } from "../system/components.ts";
import type { Core } from "./core.ts";
import { listenerProblems, rootProblems, storageProblems } from "./takeover-problems.ts";

export type MemberMirrorDeps = Omit<MirrorDeps, "services" | "copiesImages" | "checkNfs"> & {
  /** Returns true during the term in which this head's state replaces the state in etcd. */
  isSource: () => boolean;
  searchPath: string;
};

export type MemberMirror = Pick<Mirror, "warning" | "beforeRelease" | "download"> & {
  component: Component;
  beforeTakeover: () => Promise<void>;
  /** Returns what a takeover would lack or break. Only the active head knows the part about nodes. */
  problems: () => PairProblem[];
  /** Returns the problems of the nodes that would lose their root. */
  nodesAtRisk: () => PairProblem[];
  /** Receives the core when this head starts to serve, and undefined when it stops. */
  follow: (core: Core | undefined) => void;
  core: () => Core | undefined;
};

export function createMemberMirror(deps: MemberMirrorDeps): MemberMirror {
  const { config, isSource, searchPath, log } = deps;
  // The heads of a lab have one disk.
  const isLab = labOfConfig(config.file) !== undefined;
  let core: Core | undefined;
  const nodesAtRisk = (): PairProblem[] => (core === undefined ? [] : rootProblems(core));
  const mirror = new Mirror({
    ...deps,
    services: () => core?.directory.services(),
    copiesImages: !isLab,
    checkNfs: (current) => checkNfsTakeover(current, searchPath),
  });
  const start = async (): Promise<void> => {
    // A single head that was killed leaves both servers running.
    await Promise.all([
      endLeftoverServer(config, searchPath),
      stopHaproxy(join(config.stateDirectory, "frontend")),
    ]).catch((error: unknown) =>
      log.error({ error: messageOf(error) }, "cannot stop the servers of an earlier run"),
    );
    mirror.start();
  };
  return {
    component: { name: "mirror", start, stop: () => mirror.stop() },
    warning: () => mirror.warning(),
    beforeTakeover: async () => {
      if (isSource()) storeHeadName(config);
      await mirror.beforeTakeover(isSource());
    },
    beforeRelease: () => mirror.beforeRelease(),
    problems: () => [
      ...mirror.problems(),
      ...nodesAtRisk(),
      ...(core === undefined ? [] : listenerProblems(core)),
      ...(core === undefined || isLab ? [] : storageProblems(core)),
    ],
    nodesAtRisk,
    follow: (serving) => void (core = serving),
    core: () => core,
    download: mirror.download,
  };
}
