import { STATUS_CODES } from "node:http";
import type { Response } from "express";
import { type AppError, httpStatusOf, limitErrors } from "../../base/lib/errors.ts";
import type { ProblemDetails } from "../../state/model/responses/errors.ts";

export const problemContentType = "application/problem+json";

/** Sends an error as problem details (RFC 9457). */
export function sendProblemDetails(response: Response, error: AppError): void {
  const { code, message, hint, errors } = error;
  const status = httpStatusOf[code];
  const problem: ProblemDetails = {
    type: "about:blank",
    title: STATUS_CODES[status] ?? "",
    status,
    detail: message,
    code,
    ...(hint === undefined ? {} : { hint }),
    ...(error.reason === undefined ? {} : { reason: error.reason }),
    errors: limitErrors(errors),
  };
  response.type(problemContentType).json(problem);
}
