import type { AppError } from "../../../base/lib/errors.ts";
import type { Bmc } from "../../../state/model/settings/bmc.ts";
import { busy, denied, quoted, refused } from "../failures.ts";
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

/** Returns true if the ID of one of the reply's messages matches. */
export function hasMessage(reply: HttpReply, id: RegExp): boolean {
  const ids = [...messagesOf(reply).map(idOf), textAt(reply.body, "error", "code")];
  return ids.some((each) => id.test(each ?? ""));
}

/** Returns true if the BMC is busy and the same request may succeed later. 501 means that it lacks the function. */
export function isBusy(reply: HttpReply): boolean {
  const { status } = reply;
  if ((status >= 500 && status !== 501) || [408, 409, 429].includes(status)) return true;
  return !isSuccess(reply) && hasMessage(reply, /SYS518|InvalidOperationForSystemState|ResourceNotReady/);
}

/** Returns the BMC's own explanation of a reply. It may contain secrets. */
export function reasonOf(reply: HttpReply): string {
  const details = messagesOf(reply).flatMap((each) => textAt(each, "Message") ?? idOf(each) ?? []);
  return details.join("; ") || (textAt(reply.body, "error", "message") ?? "");
}

export function failure(what: string, reply: HttpReply, bmc: Bmc): AppError {
  const reason = reasonOf(reply);
  const message = `the BMC refused to ${what} (HTTP ${reply.status})${reason === "" ? "" : `: ${quoted(reason, bmc)}`}`;
  if (isBusy(reply)) return busy(message);
  if (hasMessage(reply, /PasswordChangeRequired/))
    return denied(
      message,
      "password-change",
      "change the account's password on the BMC, then set bmc.password",
    );
  return reply.status === 403 ? denied(message, "request") : refused(message);
}

/** Some BMCs send one message instead of a list. A task has its messages at the top level. */
function messagesOf({ body }: HttpReply): unknown[] {
  return [valueAt(body, "error", "@Message.ExtendedInfo") ?? valueAt(body, "Messages") ?? []].flat();
}

/** HPE iLO 4 spells the key `MessageID`. */
function idOf(message: unknown): string | undefined {
  return textAt(message, "MessageId") ?? textAt(message, "MessageID");
}
