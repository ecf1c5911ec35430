import type { ErrorRequestHandler, Response } from "express";
import { TreeRemovalError } from "../../../common/remove-tree.ts";
import { AppError, httpStatusOf, messageOf, toErrorDetail } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Log } from "../../base/lib/log.ts";
import type { ErrorResponse } from "../../state/model/responses/errors.ts";

/** Errors as JSON, for the command line and the agents. */
export function jsonErrorHandler(log: Log): ErrorRequestHandler {
  return errorHandler(log, (response, error) => {
    const { code, message, hint } = error;
    const errors = error.errors.map(toErrorDetail);
    const body: ErrorResponse = { code, message, faults: errors, ...(hint === undefined ? {} : { hint }) };
    response.json(body);
  });
}

/** Sets the status for an error and passes it to `send`. Logs an unexpected error, and reports it as `internal`. */
export function errorHandler(
  log: Log,
  send: (response: Response, error: AppError) => void,
): ErrorRequestHandler {
  return (error: unknown, request, response, next) => {
    if (response.headersSent) {
      next(error);
      return;
    }
    const known = asAppError(error);
    if (known === undefined) {
      const stack = error instanceof Error ? error.stack : String(error);
      log.error({ error: stack, path: request.path }, "request failed");
    }
    const reported =
      known ??
      new AppError("internal", `internal error: ${withoutQuotedJson(error)}`, {
        hint: "see the head's log for details",
      });
    send(response.status(httpStatusOf[reported.code]), reported);
  };
}

/** The message of a JSON error quotes the text, which may be a secret. */
function withoutQuotedJson(error: unknown): string {
  return error instanceof SyntaxError ? "a text has invalid syntax" : messageOf(error);
}

/** Converts the refusals of express and its body parser. Any other error that is not an AppError is a defect. */
function asAppError(error: unknown): AppError | undefined {
  if (error instanceof AppError) return error;
  if (error instanceof TreeRemovalError) return new AppError("environment", error.message);
  const { type, limit } = Object(error) as { type?: unknown; limit?: unknown };
  if (type === "entity.too.large" && typeof limit === "number")
    return new AppError("invalid", `the request body ${exceedsLimit(limit, "bytes")}`);
  if (type === "parameters.too.many")
    return new AppError("invalid", `the form ${exceedsLimit(limits.formFields, "fields")}`);
  // The parser's message quotes the body, and the head records the refusals of nodes' requests.
  if (type === "entity.parse.failed") return new AppError("invalid", "the request body is not valid JSON");
  if (error instanceof Error && "status" in error && typeof error.status === "number" && error.status < 500) {
    return new AppError(error.status === 404 ? "not-found" : "invalid", error.message);
  }
  return undefined;
}
