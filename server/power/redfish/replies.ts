import { AppError } from "../../lib/errors.ts";
import { clipped } from "../../lib/limits.ts";
import type { HttpReply } from "./transport.ts";

/** Returns the value at a path in JSON from a BMC, which may have any shape. */
export function valueAt(json: unknown, ...path: readonly string[]): unknown {
  let value = json;
  for (const key of path) value = (Object(value) as Record<string, unknown>)[key];
  return value;
}

export function textAt(json: unknown, ...path: readonly string[]): string | undefined {
  const value = valueAt(json, ...path);
  return typeof value === "string" && value !== "" ? value : undefined;
}

export function isSuccess({ status }: HttpReply): boolean {
  return status >= 200 && status < 300;
}

/** Returns true if the BMC is busy and the same request may succeed later. */
export function isBusy(reply: HttpReply): boolean {
  const isTransient = (message: unknown): boolean =>
    /SYS518|InvalidOperationForSystemState/.test(textAt(message, "MessageId") ?? "");
  return reply.status === 503 || (!isSuccess(reply) && messagesOf(reply).some(isTransient));
}

export function failure(what: string, reply: HttpReply): AppError {
  const details = messagesOf(reply).flatMap(
    (each) => textAt(each, "Message") ?? textAt(each, "MessageId") ?? [],
  );
  const reason = details.join("; ") || textAt(reply.body, "error", "message");
  const suffix = reason === undefined ? "" : `: ${clipped(reason, 300)}`;
  return new AppError("unavailable", `the BMC refused to ${what} (HTTP ${reply.status})${suffix}`);
}

/** Some BMCs send one message instead of a list. */
function messagesOf({ body }: HttpReply): unknown[] {
  return [valueAt(body, "error", "@Message.ExtendedInfo") ?? []].flat();
}
