import { type FeatureFindings, withFindings } from "../../state/model/findings.ts";
import { slurmHoldText } from "../../state/model/job-rules.ts";
import type { SlurmCluster } from "./cluster.ts";
import type { SlurmSupervisor } from "./supervisor.ts";

/** Describes Slurm for `provision status` and the dashboard. */
export function slurmStatus(
  slurm: SlurmCluster,
  supervisor: SlurmSupervisor,
): { state?: "degraded"; detail: string } {
  if (slurm.setup === undefined) return { detail: "disabled" };
  const { running, detail } = supervisor.status();
  if (!running) return { state: "degraded", detail };
  const problem = slurm.confError ?? supervisor.nodeProblem;
  if (problem !== undefined) return { state: "degraded", detail: problem };
  const accounting = slurm.setup.accounting === true ? supervisor.accountingStatus() : undefined;
  return accounting?.running === false
    ? { state: "degraded", detail: `jobs start, but accounting is not running: ${accounting.detail}` }
    : { detail };
}

export const slurmFindings: FeatureFindings<{ slurm: SlurmCluster }> = {
  why: (why, { node }, { slurm }) => {
    const hold = slurm.holdOn(node);
    return hold === undefined ? why : withFindings(why, [`it ${slurmHoldText(hold)}`]);
  },
};
