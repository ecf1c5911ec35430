import { z } from "zod";
import type { ChangeResponse } from "./change-requests.ts";
import type { ImageArchitecture } from "./image-architecture.ts";

/** What `slurm enable` stores. `allNodes` is the default of the setting `slurm.enabled`. `mungeKey` is in base64. */
export type SlurmSetup = { allNodes: boolean; mungeKey: string };

const range = z.string().max(100_000);
const flag = z.boolean().exactOptional();

export const enableSlurmSchema = z.strictObject({ range, dryRun: flag });

/** Without `range`, Slurm is removed altogether. `force` proceeds although jobs exist. */
export const disableSlurmSchema = z.strictObject({ range: range.exactOptional(), force: flag, dryRun: flag });

export type EnableSlurmRequest = z.output<typeof enableSlurmSchema>;
export type DisableSlurmRequest = z.output<typeof disableSlurmSchema>;

/** An image that Slurm nodes boot or the controller needs. `version` is absent if the store lacks it for that architecture. */
export type SlurmImage = {
  reference: string;
  architecture: ImageArchitecture;
  version?: string;
  missingPackages: readonly string[];
};

/** `images` lists the images of the nodes in the request. */
export type SlurmChangeResponse = ChangeResponse & { images: readonly SlurmImage[] };

export type SlurmStatusResponse = {
  enabled: boolean;
  /** `detail` is the version of a running controller, and otherwise the reason. */
  controller: { running: boolean; detail: string };
  /** `state` and `reason` are Slurm's, and absent while the controller does not respond. */
  nodes: readonly { name: string; phase: string; state?: string; reason?: string }[];
  problems: readonly string[];
};
