import { z } from "zod";
import { imageArchitectures } from "./image-architecture.ts";
import { priorityNames } from "./node-log.ts";
import { powerChanges } from "./power.ts";

// These schemas check only the structure of a request. Its values are validated later, so that all errors are reported together. The
// requests that change nodes, groups and HTTP services are in change-requests.ts.

const text = z.string().max(100_000);
const optionalText = text.exactOptional();
const flag = z.boolean().exactOptional();
export const dryRun = flag.describe("Validate and report, but change nothing.");

export const wipeRequestSchema = z.strictObject({
  node: text,
  disks: z
    .array(text)
    .max(10_000)
    .readonly()
    .exactOptional()
    .describe("Names, serial numbers or paths. Default: all."),
  cancel: flag.describe("Cancel the pending wipe."),
  dryRun,
});
export type WipeDisksRequest = z.output<typeof wipeRequestSchema>;

export const acceptHardwareRequestSchema = z.strictObject({ range: text, dryRun });
export type AcceptHardwareRequest = z.output<typeof acceptHardwareRequestSchema>;
export const enrolTpmSchema = z.strictObject({
  range: text.describe("The nodes, as a range."),
  fingerprint: optionalText.describe(
    "The TPM of a single node. Default: the TPM that waits for approval as each node.",
  ),
  forget: flag.describe("Remove the enrollment."),
  dryRun,
});
export type EnrolTpmRequest = z.output<typeof enrolTpmSchema>;

const now = z.boolean().describe("Stop running jobs.");
const fast = flag.describe("Load the next kernel with kexec and skip the firmware, where that is possible.");

export const jobRulesRequestSchema = z.strictObject({
  range: text,
  change: z.discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("drain"), now }),
    z.strictObject({ kind: z.literal("reboot"), now, fast }),
    z.strictObject({ kind: z.literal(["undrain", "cancel-reboot"]) }),
    z.strictObject({ kind: z.literal("block") }),
    z.strictObject({ kind: z.literal("unblock") }),
    z.strictObject({
      kind: z.literal("limit"),
      limit: z.int().min(0).nullable().describe("Null: no limit."),
    }),
  ]),
  dryRun,
});
export type JobRulesRequest = z.output<typeof jobRulesRequestSchema>;
export type JobRulesChange = JobRulesRequest["change"];

export const rolloutRequestSchema = z.strictObject({
  range: text.describe("The nodes, as a range. They reboot in its order."),
  batch: z.union([z.number(), text]).describe("The size of a wave: a number, or a percentage such as `10%`."),
  now: now.exactOptional(),
  fast,
  dryRun,
});
export type RolloutRequest = z.output<typeof rolloutRequestSchema>;

export const powerRequestSchema = z.strictObject({
  range: z.string().min(1).describe("The nodes, as a range such as `n[001-004],@gpu`."),
  action: z.enum(powerChanges).describe("Only `shutdown` lets the operating system stop first."),
  networkBoot: flag.describe("Make the next boot, and only that one, a network boot."),
  staggerSeconds: z
    .number()
    .exactOptional()
    .describe("The least time between the starts for two nodes. It also holds across requests."),
  dryRun,
});
export type PowerRequest = z.output<typeof powerRequestSchema>;

/** Limits a request about an image to one of its architectures. */
export const architecture = z.enum(imageArchitectures).exactOptional();
const tagMove = {
  tag: optionalText.describe("The tag to move. Default: `current`."),
  architecture,
  dryRun,
  withoutStandby: z
    .boolean()
    .exactOptional()
    .describe("Move the tag even if the standby head lacks the version."),
};

export const promoteImageSchema = z.strictObject({
  reference: text.describe("The version, as `NAME@VERSION` or `NAME:TAG`."),
  ...tagMove,
});
export type PromoteImageRequest = z.output<typeof promoteImageSchema>;

export const rollbackImageSchema = z.strictObject({ name: text, ...tagMove });
export type RollbackImageRequest = z.output<typeof rollbackImageSchema>;

export const removeImageSchema = z.strictObject({ reference: text, architecture, dryRun });
export type RemoveImageRequest = z.output<typeof removeImageSchema>;

export const collectImagesSchema = z.strictObject({
  name: optionalText,
  keep: z.int().min(0).max(10_000).exactOptional().describe("Untagged versions to keep. Default: 3."),
  dryRun,
});
export type CollectImagesRequest = z.output<typeof collectImagesSchema>;

export const planRequestSchema = z.strictObject({
  // No length limit here, because the YAML parser checks the size.
  text: z.string().describe("The content of the cluster file."),
  file: text.describe("The name of the file in error messages."),
  merge: flag.describe("Keep the nodes, groups and fields that the file omits."),
});
export type PlanRequest = z.output<typeof planRequestSchema>;

const confirmed = {
  plan: optionalText.describe("The hash of a plan. The request is rejected if that plan is out of date."),
  force: flag.describe("Also remove nodes that are up."),
};

export const applySchema = planRequestSchema.extend(confirmed);

export const rollbackSchema = z.strictObject({
  to: z
    .int("expected a change number from the history")
    .min(0, "the change number must be 0 or greater")
    .describe("Restore the state after this change. 0 is the state before the first change."),
  ...confirmed,
  dryRun,
});
export type RollbackRequest = z.output<typeof rollbackSchema>;

export const logFilterSchema = z.strictObject({
  range: z.string().min(1).describe("A node, or a range of nodes."),
  unit: z.string().optional().describe("Only the entries of this systemd unit. `ssh` means `ssh.service`."),
  priority: z.enum(priorityNames).optional().describe("Only entries of this level or a more severe one."),
});
export type LogFilter = z.output<typeof logFilterSchema>;

export const logQuerySchema = logFilterSchema.extend({
  limit: z.int().min(0).max(100_000).optional().describe("The maximum number of entries. Default: 100."),
  boot: z.int().max(0).optional().describe("Only one boot: 0 is the latest, -1 the one before it."),
});
export type LogQuery = z.output<typeof logQuerySchema> & { limit: number };

export const actionReportSchema = z.strictObject({
  summary: text.min(1).describe("What was done, in one line."),
  error: optionalText.describe("Why the action failed."),
});
export type ActionReport = z.output<typeof actionReportSchema>;
