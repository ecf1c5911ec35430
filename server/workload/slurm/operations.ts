import { operation } from "../../state/model/operation.ts";
import { describeOptions, disableSlurmSchema, enableSlurmSchema } from "../../state/model/slurm.ts";
import type { SlurmUseCases } from "./use-cases.ts";

type Deps = { slurm: SlurmUseCases };

export const slurmOperations = {
  "POST /api/v1/slurm/enable": operation({
    summary:
      "Add a range of nodes to Slurm, or change its options; the nodes' images must have Slurm's packages",
    role: "admin",
    request: enableSlurmSchema,
    response: "slurmChange",
    run: (request, { slurm }: Deps, { author }) => slurm.enable(request, author),
    history: ({ range, ...options }) => ({
      attempt: [
        range === undefined ? "enable Slurm" : `enable Slurm on ${range}`,
        ...describeOptions(options),
      ].join(", "),
    }),
  }),
  "POST /api/v1/slurm/disable": operation({
    summary: "Remove a range of nodes from Slurm, or remove Slurm",
    role: "admin",
    request: disableSlurmSchema,
    response: "slurmChange",
    run: (request, { slurm }: Deps, { author }) => slurm.disable(request, author),
    history: ({ range = "all" }) => ({ attempt: `disable Slurm on ${range}` }),
  }),
};
