import { z } from "zod";
import { flag, named, optionalText, text } from "./fields.ts";

export const plainNodeSchema = named("PlainNode", "A node that needs or allows an exchange without TLS.", {
  name: text.describe("The node's name."),
  reason: z
    .enum(["image", "running", "setting"])
    .describe(
      "`image`: it would boot a version without TLS. `running`: its current boot does not use TLS. `setting`: it has `allowPlainBoot`, but does not need it.",
    ),
  image: optionalText.describe("The version without TLS, if that is the reason."),
  refused: flag.describe("True if the head refuses plain text from this node."),
});
export type PlainNodeResponse = z.output<typeof plainNodeSchema>;
