import { AppError } from "../../base/lib/errors.ts";
import { clipped } from "../../base/lib/limits.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";
import { hiddenText } from "../../state/model/settings/hidden.ts";

/** The ways in which a request to a BMC can fail. Any other error, such as a missing setting, is final. */
type FailureKind = "busy" | "no-response" | "refused" | "needs-power-off";

/** The BMC is there, and the same request may succeed later. */
export function busy(message: string): AppError {
  return failure("busy", message, undefined);
}

/** No usable response has arrived. The address or the login may be wrong, unless the BMC has responded before. */
export function noResponse(message: string, hint?: string): AppError {
  return failure("no-response", message, hint);
}

/** The BMC has understood the request and has not carried it out. */
export function refused(message: string, hint?: string): AppError {
  return failure("refused", message, hint);
}

/** The BMC accepts no boot device in the machine's present state, such as during the power-on self-test (POST). */
export function needsPowerOff(message: string): AppError {
  return failure("needs-power-off", message, undefined);
}

/** How a BMC has refused an account: at the login, at a request after it, or until the account's password is changed. */
export type Denial = "login" | "request" | "password-change";

/** The BMC has refused the user name or the password. */
export function wrongCredentials(): AppError {
  return new AppError("forbidden", "the BMC refused the user name or password", {
    reason: { code: "wrong-credentials", denial: "login" },
    hint: "check bmc.user and bmc.password",
  });
}

/** The BMC has refused a request because of the account that sent it. */
export function denied(message: string, denial: Denial, hint?: string): AppError {
  return new AppError("unavailable", message, {
    reason: { code: "refused" satisfies FailureKind, denial },
    ...(hint === undefined ? {} : { hint }),
  });
}

export function denialOf(error: unknown): Denial | undefined {
  return error instanceof AppError ? (error.reason?.["denial"] as Denial | undefined) : undefined;
}

/** The caller has gone, or the head is stopping. With `isLate`, the BMC may carry out the request all the same. */
export function cancelled(isLate = false): AppError {
  const late = isLate ? " after it was sent to the BMC, so the machine may still be switched" : "";
  return new AppError("unavailable", `the request was cancelled${late}`);
}

export function isFailure(error: unknown, ...kinds: readonly FailureKind[]): boolean {
  return error instanceof AppError && kinds.some((kind) => kind === error.reason?.code);
}

/** Returns the error for a boot device that was read back with another firmware type than the one requested. */
export function wrongBootMode(wanted: "bios" | "uefi"): AppError {
  const [found, other] = wanted === "uefi" ? ["legacy", "bios"] : ["UEFI", "uefi"];
  return refused(
    `the BMC keeps the ${found} boot mode, but the node's firmware is ${wanted}`,
    `if the machine does boot from the network in that mode, set bmc.firmware=${other}`,
  );
}

/**
 * Prepares text from a BMC or a program for an error message, which viewers can read. Whole secrets are replaced. If a part
 * of one remains, as when the text was cut or escaped, all of the text is withheld.
 */
export function quoted(text: string, bmc: Bmc): string {
  const secrets = [bmc.password, bmc.kgKey].filter((secret) => secret !== undefined);
  const encoded = secrets.flatMap((secret) => [
    JSON.stringify(secret).slice(1, -1),
    encodeURIComponent(secret.toWellFormed()),
    Buffer.from(secret).toString("hex"),
    Buffer.from(secret).toString("base64"),
    Buffer.from(`${bmc.user}:${secret}`).toString("base64"),
  ]);
  // The longest goes first, because one form may contain another.
  const forms = [...secrets, ...encoded].toSorted((left, right) => right.length - left.length);
  const pieces = forms.reduce((parts, form) => parts.flatMap((part) => part.split(form)), [text]);
  const rest = pieces.join("\n");
  // Short runs of an encoded form also occur in ordinary text, such as in addresses.
  if (
    secrets.some((secret) => sharesRun(rest, secret, 4)) ||
    encoded.some((form) => sharesRun(rest, form, 8))
  )
    return "(withheld, because it contains part of a secret)";
  return clipped(pieces.join(hiddenText), 300);
}

function sharesRun(text: string, secret: string, length: number): boolean {
  for (let start = 0; start + length <= secret.length; start += 1)
    if (text.includes(secret.slice(start, start + length))) return true;
  return false;
}

function failure(kind: FailureKind, message: string, hint: string | undefined): AppError {
  return new AppError("unavailable", message, {
    reason: { code: kind },
    ...(hint === undefined ? {} : { hint }),
  });
}

export function cannotBoot(name: string, action: string, problem: string): AppError {
  return new AppError("conflict", problem, {
    hint: `provision why ${name}; to go ahead anyway: provision power ${action} ${name} --force`,
  });
}

export function wrongMachine(name: string, action: string, finding: string): AppError {
  return new AppError("conflict", `${finding}, so nothing was switched`, {
    hint: `correct the bmc setting of ${name}; to go ahead anyway: provision power ${action} ${name} --force`,
  });
}
