import { z } from "zod";
import { type ErrorDetail, httpStatusOf } from "../../../base/lib/errors.ts";
import { named, optionalText, rows, text, texts } from "./fields.ts";

export const reason = z
  .object({ code: text })
  .catchall(text)
  .describe("Identifies the error for programs. The other fields are the values in its message.");

export const problemDetailsSchema = named("Problem", "An error, as problem details (RFC 9457).", {
  type: text.describe("Always `about:blank`."),
  title: text.describe("The name of the HTTP status."),
  status: z.int().describe("The HTTP status."),
  detail: text.describe("The error message. Its wording can change."),
  code: text.describe(`The category of the error: ${Object.keys(httpStatusOf).join(", ")}.`),
  hint: optionalText.describe("A suggested fix: a sentence or a command line."),
  reason: reason.exactOptional(),
  errors: rows({
    path: texts.describe("The keys that lead to the invalid field."),
    message: text,
    source: optionalText.describe("The position in a cluster file."),
    reason: reason.exactOptional(),
  }).describe("The invalid values in the request."),
});
export type ProblemDetails = z.output<typeof problemDetailsSchema>;

/** The body of an error response outside `/api/v1`. Its HTTP status follows from `code` (lib/errors.ts). */
export type ErrorResponse = {
  code: string;
  message: string;
  faults: readonly ErrorDetail[];
  hint?: string;
};
