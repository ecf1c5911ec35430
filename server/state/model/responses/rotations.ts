import { z } from "zod";
import { rotatedSecretSchema, rotationSteps } from "../rotation.ts";
import { dryRun, flag, list, named, number, optionalNumber, optionalText, text, texts } from "./fields.ts";

const nodesBehind = z.strictObject({
  reason: z
    .enum(["pending", "reboot-needed", "lost", "booting", "off"])
    .describe("A rotation waits only for nodes that are `pending` or `reboot-needed`."),
  message: text.describe("The reason in words."),
  nodes: texts,
});
export type NodesBehind = z.output<typeof nodesBehind>;

export const rotationSchema = named("Rotation", "The latest replacement of a secret.", {
  secret: rotatedSecretSchema.describe("The secret that is replaced."),
  range: optionalText.describe("The range in the request, for `host-key`."),
  by: text.describe("The user who started it."),
  force: flag.describe("True if it continues without running nodes that do not take the secret."),
  startedAtMs: number.describe("When it started."),
  endedAtMs: optionalNumber.describe("When it ended."),
  state: z
    .enum(["running", "stalled", "done"])
    .describe("`stalled`: a step has taken two minutes. The head continues when the cause is gone."),
  step: z
    .enum(rotationSteps)
    .describe(
      "`announce`: nodes also accept the new secret. `switch`: they use it. `retire`: they refuse the old one. `pause` and `resume`: Slurm's controller stops and starts.",
    ),
  steps: list(z.enum(rotationSteps)).describe("All steps for this secret, in order."),
  waitsFor: optionalText.describe("What the step waits for on the head itself."),
  current: texts.describe("The nodes that have confirmed the step."),
  behind: list(nodesBehind).describe("The other nodes, as of now, grouped by reason."),
});
export type RotationResponse = z.output<typeof rotationSchema>;

export const rotationStartSchema = named("RotationStart", "The result of a request to replace a secret.", {
  dryRun,
  continues: flag.describe("True if this rotation was already running."),
  steps: texts.describe("What each step does."),
  nodes: texts.describe("The running nodes that can take the secret."),
  behind: list(nodesBehind).describe("The other nodes, grouped by reason."),
  removed: texts.exactOptional().describe("The removed nodes whose stored host keys are replaced too."),
  rotation: rotationSchema.exactOptional().describe("Absent in a dry run."),
});
export type RotationStartResponse = z.output<typeof rotationStartSchema>;
