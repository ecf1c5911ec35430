import { z } from "zod";
import {
  dryRun,
  flag,
  named,
  number,
  optionalFlag,
  optionalNumber,
  optionalText,
  rows,
  text,
  texts,
} from "./fields.ts";
import { reason } from "./errors.ts";
import { siteEntrySchema } from "../site-files.ts";

const failures = "The nodes that were not changed, although the change succeeded for the rest of the range.";

export const changeSchema = z.strictObject({
  dryRun,
  changed: texts.describe("The names of the changed items, in the order of the range."),
  unchanged: texts.describe("The names of the items that already had the requested values."),
  failed: rows({ name: text, message: text }).describe(failures),
  lines: texts.describe(
    "The change as text. For the inventory, these are the lines that `provision plan` would print.",
  ),
  warnings: texts
    .exactOptional()
    .describe("Why the change may not have the intended effect. Absent if there are none."),
});
export type ChangeResponse = z.output<typeof changeSchema>;

const plannedValues = rows({
  path: text.describe("The path of the value, such as `settings.bonds.bond0.mode`."),
  before: z.unknown().exactOptional().describe("Absent if the value is added."),
  after: z.unknown().exactOptional().describe("Absent if the value is removed."),
  chosen: optionalFlag.describe("Set on an address that the head chose because the file has none."),
});

const plannedChanges = rows({
  name: text,
  change: z.enum(["added", "removed", "changed"]),
  renamedFrom: optionalText.describe("The previous name of a renamed node or group."),
  values: plannedValues,
});
export type PlannedChange = z.output<typeof plannedChanges>[number];
export type ValueChange = PlannedChange["values"][number];

export const nodeDifferencesSchema = z.strictObject({
  values: plannedValues.describe(
    "The values that differ. `before` is that of the first node, and `after` that of the second.",
  ),
  lines: texts.describe("The same as text, in the format of `provision plan`."),
});
export type NodeDifferences = z.output<typeof nodeDifferencesSchema>;

const reboots = rows({ node: text, up: flag, because: texts }).describe(
  "The nodes with changes, including inherited ones, that take effect only at the next boot.",
);

const inheritedBy = texts
  .exactOptional()
  .describe("The nodes that inherit from a changed or removed group. Absent if there are none.");

const nodeFileRows = rows({
  path: text.describe("The absolute path on the nodes."),
  change: z
    .enum(["added", "removed", "changed", "unknown"])
    .describe("`unknown`: the file may change, but these nodes were beyond the limit of the comparison."),
  nodes: texts,
  diff: z
    .strictObject({ node: text, lines: texts })
    .exactOptional()
    .describe(
      "The start of a unified diff for one of the nodes. Absent for a private file, and in the result of a direct change.",
    ),
});
export type NodeFileChange = z.output<typeof nodeFileRows>[number];

const memberRows = rows({
  kind: z.enum(["service", "partition"]),
  name: text,
  joined: texts,
  left: texts.describe("The nodes that leave, by their names before the change."),
  count: number.describe("The number of the inventory's nodes that are members afterwards."),
});
export type MemberChange = z.output<typeof memberRows>[number];

const outcomes = {
  nodeFiles: nodeFileRows
    .exactOptional()
    .describe(
      "The files of existing nodes that change through a template, or come or go with a group. Absent if there are none.",
    ),
  members: memberRows
    .exactOptional()
    .describe("The HTTP services and Slurm partitions whose nodes change. Absent if there are none."),
};

const hazardRows = rows({
  requires: z.enum(["force", "bmcMoved"]).describe("The field of the request that accepts the hazard."),
  message: text,
});
export type Hazard = z.output<typeof hazardRows>[number];

const hazards = hazardRows
  .exactOptional()
  .describe("The effects on addresses that the request must accept. Absent if there are none.");

export const changeResultSchema = named("ChangeResult", "The result of a change to the inventory.", {
  ...changeSchema.shape,
  failed: rows({ name: text, message: text, reason }).describe(failures),
  changes: plannedChanges.describe("The old and new values, except the content of files."),
  inheritedBy,
  ...outcomes,
  hazards,
  reboots: reboots.exactOptional().describe("As in a plan. Absent for a change to an HTTP service."),
});
export type ChangeResult = z.output<typeof changeResultSchema>;

export const clusterSchema = z.strictObject({
  text: text.describe("The inventory as a cluster file."),
  omitted: texts
    .exactOptional()
    .describe("The private files and the secret settings whose content the text lacks, if there are any."),
});

export const siteFilesSchema = z.strictObject({
  files: z.array(siteEntrySchema).describe("The stored templates, Slurm files and image definitions."),
  outranked: texts.describe(
    "The paths that are not in effect, because the head's own file has been edited since.",
  ),
  secret: texts.describe("The paths of the files that hold secrets."),
});
export type SiteFilesResponse = z.output<typeof siteFilesSchema>;

const siteFileChanges = rows({
  path: text.describe("The path in the site's directory."),
  change: z.enum(["added", "removed", "changed"]),
  before: optionalText.describe("The text that is in effect now. Absent if there is none, or it is hidden."),
  after: optionalText.describe("The new text. Absent if there is none, or it is hidden."),
  hidden: z.enum(["secret", "binary"]).exactOptional().describe("Why the texts are not shown."),
  inUse: flag
    .exactOptional()
    .describe(
      "True if Slurm uses this removed file or it defines an image in use, and the head has no copy of it.",
    ),
  mode: z
    .strictObject({ before: text, after: text })
    .exactOptional()
    .describe("The permissions in octal, if they change."),
});
export type SiteFileChange = z.output<typeof siteFileChanges>[number];

const remainingSteps = rows({
  action: z.enum(["build", "slurm-upgrade", "reboot"]),
  command: text.describe("The command that performs the step."),
  reason: text,
});
export type RemainingStep = z.output<typeof remainingSteps>[number];

export const planSchema = named("Plan", "The changes that lead to a cluster file or an earlier state.", {
  hash: text.describe("Identifies this plan. Pass it as `plan` to apply exactly these changes."),
  groups: plannedChanges.describe("The changes to groups."),
  nodes: plannedChanges.describe("The changes to nodes."),
  services: plannedChanges.exactOptional().describe("The changes to HTTP services. Absent if none changes."),
  siteFiles: siteFileChanges
    .exactOptional()
    .describe("The changes to templates, Slurm's files and image definitions. Absent if none changes."),
  overriddenEdits: texts
    .exactOptional()
    .describe(
      "The files on the head that would no longer be used, which requires `overrideEdits`. Absent if there are none.",
    ),
  keptEdits: texts
    .exactOptional()
    .describe(
      "The files on the head that stay in use, although the site's differ. Absent if there are none.",
    ),
  remaining: remainingSteps
    .exactOptional()
    .describe("What remains to do after the change, in order. Absent if nothing does."),
  inheritedBy,
  ...outcomes,
  hazards,
  reboots,
  protected: texts.describe("The nodes that are up and would be removed, which requires `force`."),
  secrets: rows({ path: text, change: z.enum(["removed", "replaced", "published"]), owners: texts })
    .exactOptional()
    .describe(
      "The secrets that would be removed, get an earlier value or lose their mark, with their nodes and `@groups`. A client should ask before it applies such a plan. Absent if there are none.",
    ),
  reassigned: texts
    .exactOptional()
    .describe(
      "The nodes that are up and would exchange machines with other nodes, which requires `force`. Absent if there are none.",
    ),
  warnings: texts
    .exactOptional()
    .describe(
      "Places in the file that can be read in two ways, and changes that may not have the intended effect. Absent if there are none.",
    ),
  applied: flag.describe("True if the inventory was changed."),
  number: optionalNumber.describe("The number of the change in the history, once it is applied."),
});
export type PlanResponse = z.output<typeof planSchema>;

export const historyEntrySchema = named("HistoryEntry", "A change to the inventory.", {
  number: number.describe("The number of the change. A rollback restores the state after it."),
  atMs: number.describe("When the change was made."),
  user: text.describe("The user or token that made the change."),
  command: text.describe("The command or dashboard action, or `api`."),
  summary: text.describe("The change in one line."),
  lines: texts.describe("The details. For a secret, they show only that it changed."),
});
export type HistoryEntryResponse = z.output<typeof historyEntrySchema>;

export const fileDiffsSchema = z.strictObject({
  files: rows({
    path: text.describe("The absolute path on the nodes, or the path in the site's directory."),
    owners: texts.describe("The nodes and `@groups` that have this change. Empty for a file of the site."),
    note: text.describe("What the lines do not show, such as `secret`. It may be empty."),
    lines: texts.describe("The hunks of a unified diff, shortened and with control characters escaped."),
  }).describe("The files whose content was changed."),
});
export type FileDiff = z.output<typeof fileDiffsSchema>["files"][number];

export const actionSchema = named("Action", "An action on nodes or images, such as a drain or a build.", {
  sequence: number.describe("Increases with each action. It is unrelated to the numbers of changes."),
  atMs: number.describe("When the action was recorded."),
  user: text.describe("The user or token that requested the action."),
  command: historyEntrySchema.shape.command,
  summary: text.describe("What was done or attempted, in one line."),
  error: optionalText.describe("Why the action failed, or on which nodes. Absent if it succeeded."),
});
export type ActionResponse = z.output<typeof actionSchema>;
