import { z } from "zod";

/** What `slurm enable` stores. `allNodes` is the default of the setting `slurm.enabled`. `mungeKey` is in base64. */
export type SlurmSetup = { allNodes: boolean; mungeKey: string };

const range = z.string().max(100_000);
const flag = z.boolean().exactOptional();

export const enableSlurmSchema = z.strictObject({ range, dryRun: flag });

/** Without `range`, Slurm is disabled for the whole cluster. `force` disables it even if jobs exist. */
export const disableSlurmSchema = z.strictObject({ range: range.exactOptional(), force: flag, dryRun: flag });

export type EnableSlurmRequest = z.output<typeof enableSlurmSchema>;
export type DisableSlurmRequest = z.output<typeof disableSlurmSchema>;
