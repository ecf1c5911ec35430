import type { Accounts } from "../../common/accounts.ts";
import type { Log } from "../lib/log.ts";
import { SlurmSupervisor } from "../slurm/supervisor.ts";
import type { Component } from "../system/components.ts";
import type { UseCaseDeps } from "../use-cases/deps.ts";

type Deps = Pick<UseCaseDeps, "slurm" | "catalog" | "jobRules" | "tracker"> & {
  accounts: { current: () => Accounts | undefined } | undefined;
};

/** Returns the component of the head that runs Slurm's controller, and its supervisor. */
export function slurmComponent(
  deps: Deps,
  searchPath: string,
  log: Log,
): { component: Component; supervisor: SlurmSupervisor } {
  const { slurm, catalog, jobRules, tracker } = deps;
  const supervisor = new SlurmSupervisor({
    cluster: slurm,
    catalog,
    hardwareRevision: () => tracker.hardwareRevision(),
    accounts: () => deps.accounts?.current(),
    rulesOf: jobRules.of,
    isUp: (node) => tracker.stateOf(node).phase === "up",
    searchPath,
    log,
  });
  const component: Component = {
    name: "slurm",
    start: async () => supervisor.start(),
    stop: () => supervisor.stop(),
    status: () => {
      if (slurm.setup === undefined) return { detail: "disabled" };
      const { running, detail } = supervisor.status();
      if (!running) return { state: "degraded", detail };
      return slurm.confError === undefined ? { detail } : { state: "degraded", detail: slurm.confError };
    },
  };
  return { component, supervisor };
}
