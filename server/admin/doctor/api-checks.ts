import { X509Certificate } from "node:crypto";
import { formatTime } from "../../../common/time.ts";
import type { ApiConfig } from "../../state/config/config.ts";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import type { ListenerStatus } from "../../state/model/responses/head.ts";
import { readKeyPair } from "../../state/host/api-certificate.ts";
import { type Check, fail, ok, warn } from "../../state/model/check.ts";

const renewBeforeMs = 14 * 86_400_000;

/** Checks the TCP listener of a running head, and the certificate that the next start would use. */
export function apiChecks(
  { enabled, tls }: ApiConfig,
  listener: ListenerStatus | undefined,
  nowMs: number,
): Check[] {
  return [
    ...(listener !== undefined && "problem" in listener
      ? [warn("REST API", listener.problem, "check api.address, then restart the head")]
      : []),
    ...(enabled && tls !== undefined ? [certificateCheck(tls, nowMs)] : []),
  ];
}

function certificateCheck(tls: NonNullable<ApiConfig["tls"]>, nowMs: number): Check {
  const name = "API certificate";
  try {
    const endMs = new X509Certificate(readKeyPair(tls).cert).validToDate.getTime();
    if (endMs - nowMs > renewBeforeMs) return ok(name, `valid until ${formatTime(endMs)}`);
    const detail = `${tls.certificate} ${endMs < nowMs ? "expired" : "expires"} at ${formatTime(endMs)}`;
    return warn(name, detail, "renew it, then restart the head");
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    if (errnoOf(error.cause) === "EACCES")
      return warn(name, "not checked: permission denied", "sudo provision doctor");
    return fail(name, error.message, error.hint ?? "");
  }
}
