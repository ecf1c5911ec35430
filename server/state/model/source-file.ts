import { z } from "zod";
import { text } from "./request-fields.ts";

export const ownerOnly = z
  .boolean()
  .exactOptional()
  .describe("Whether only its owner can read the local file. The plan then does not show its content.");

export const sourceFileSchema = z.strictObject({
  from: text.describe("The value of a `from` field, as it is written in the cluster file."),
  path: text.describe("The path within that directory, or an empty string if `from` names a file."),
  base64: z.base64().exactOptional().describe("The content of a regular file."),
  executable: z.boolean().exactOptional().describe("Whether the file is a program or script."),
  private: z
    .boolean()
    .exactOptional()
    .describe(
      "Whether fewer users can read the file than another file of the site. Unless its path on the nodes is public already, its entry must then set `secret` or `mode`.",
    ),
  ownerOnly,
  link: text.exactOptional().describe("The target of a symbolic link."),
});

/** A file that the client has read for a `from` field. The head never opens the path. */
export type SourceFile = z.output<typeof sourceFileSchema>;
