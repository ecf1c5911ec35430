import type { Command } from "commander";
import { defineSubsystem } from "../../root-command.ts";
import type { CliContext } from "../../run.ts";
import { addSlurmDisable, addSlurmEnable } from "./slurm-enable.ts";
import { addSlurmStatus } from "./slurm-status.ts";

export function addSlurm(program: Command, context: CliContext): void {
  const slurm = defineSubsystem(
    program,
    "slurm",
    "set up the Slurm batch system on the head and the nodes",
    `Sets up Slurm for batch queues and MPI jobs. The head runs the controller, and keeps slurm.conf in step with the inventory and the hardware that nodes report.

Start with \`provision slurm enable all\`, reboot the nodes once, then use sinfo, srun and sbatch.`,
  );
  addSlurmEnable(slurm, context);
  addSlurmDisable(slurm, context);
  addSlurmStatus(slurm, context);
}
