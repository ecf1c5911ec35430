import { join } from "node:path";
import { readText } from "../lib/files.ts";
import { mountedTypes } from "../probes/mounts.ts";
import type { ProblemSource } from "../problems/monitor.ts";
import { diskSpace } from "./disk-space.ts";
import { runCheck } from "./run-check.ts";
import { healthSettings } from "./settings.ts";
import { SiteChecks } from "./site-checks.ts";

export type AgentChecks = {
  site: SiteChecks;
  /** The monitor's sources. The first also starts the site's checks that are due. */
  siteSource: ProblemSource;
  spaceSource: ProblemSource;
};

/** The root of a node is an overlay whose writable layer is in RAM. */
const localTypes: ReadonlySet<string> = new Set(["overlay", "tmpfs", "ext4", "xfs", "btrfs"]);

/** Besides the configured file systems, jobs write to these. A full /dev/shm or a job's own mount is the job's concern. */
const systemTargets = ["/", "/tmp", "/var/tmp"];

/**
 * Creates the health checks that run on the node. `diskTargets` returns the mount points of the `filesystems` setting.
 * The site's commands are started in `unconfined`, because a check may count the node's CPUs.
 */
export function agentChecks(
  root: string,
  diskTargets: () => readonly string[],
  onChange: () => void,
  unconfined: <T>(start: () => T) => T,
): AgentChecks {
  const settings = healthSettings(root);
  const site = new SiteChecks({
    settings,
    onChange,
    nowMs: Date.now,
    run: (...check) => unconfined(() => runCheck(...check)),
  });
  const targets = (): string[] => {
    const types = mountedTypes(readText("/proc/self/mounts") ?? "");
    return [...new Set([...systemTargets, ...diskTargets()])]
      .map((target) => join(root, target))
      .filter((target) => localTypes.has(types.get(target) ?? ""));
  };
  return {
    site,
    siteSource: () => {
      site.startDue();
      return site.problems();
    },
    spaceSource: diskSpace(targets, settings),
  };
}
