import { STATUS_CODES } from "node:http";
import type { Response } from "express";
import { z } from "zod";
import { type AppError, httpStatusOf, limitErrors } from "../lib/errors.ts";
import type { ProblemDetails } from "../model/responses.ts";
import { schemaFor } from "./schema-for.ts";
import { optionalText, reason, text, texts } from "./schemas/fields.ts";

export const problemContentType = "application/problem+json";

export const problemSchema = schemaFor<ProblemDetails>("Problem")(
  z.strictObject({
    type: text,
    title: text,
    status: z.int(),
    detail: text.describe("The error message. Its wording can change."),
    code: text.describe(`The category of the error: ${Object.keys(httpStatusOf).join(", ")}.`),
    hint: optionalText,
    reason: reason.exactOptional(),
    errors: z.array(
      z.strictObject({
        path: texts.describe("The keys that lead to the invalid field."),
        message: text,
        source: optionalText.describe("The position in a cluster file."),
        reason: reason.exactOptional(),
      }),
    ),
  }),
);

/** Sends an error of the versioned API as problem details (RFC 9457). */
export function sendProblemDetails(response: Response, error: AppError): void {
  const { code, message, hint, faults } = error;
  const status = httpStatusOf[code];
  const problem: ProblemDetails = {
    type: "about:blank",
    title: STATUS_CODES[status] ?? "",
    status,
    detail: message,
    code,
    ...(hint === undefined ? {} : { hint }),
    ...(error.reason === undefined ? {} : { reason: error.reason }),
    errors: limitErrors(faults),
  };
  response.type(problemContentType).json(problem);
}
