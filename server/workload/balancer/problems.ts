import { systemClock } from "../../base/lib/clock.ts";
import type { KeyedProblem } from "../../state/model/node-condition.ts";
import type { ServiceResponse } from "../../state/model/responses/services.ts";
import { timeText } from "./certificate-validity.ts";

/** Returns what an administrator must know about a service. Each problem has its own key, so that one does not hide another. */
export function serviceProblems(service: ServiceResponse): KeyedProblem[] {
  const { name, state, problem } = service;
  const key = `service ${name}`;
  return [
    ...(state === "down" ? [{ key: `${key} down`, text: outageText(service) }] : []),
    ...(problem === undefined
      ? []
      : [{ key, text: `the service ${name}: ${problem}`, severity: state === "stopped" ? 1 : 0 }]),
    ...expiryProblems(service, systemClock.nowMs()),
  ];
}

function expiryProblems(service: ServiceResponse, nowMs: number): KeyedProblem[] {
  const { name, certificateExpiresAtMs: endMs, certificateRenewalDueAtMs: dueMs } = service;
  if (endMs === undefined || dueMs === undefined || nowMs < dueMs) return [];
  const hasExpired = nowMs > endMs;
  // This is the last two days of the usual notice.
  const isUrgent = endMs - nowMs < (endMs - dueMs) / 7;
  return [
    {
      key: `service ${name} certificate`,
      text: `the certificate of the service ${name} ${hasExpired ? "expired" : "expires"} at ${timeText(endMs)}; renew it`,
      severity: Number(isUrgent) + Number(hasExpired),
    },
  ];
}

export function outageText({ name, backends }: ServiceResponse): string {
  const byCause = Map.groupBy(backends, ({ state, detail }) =>
    state === "down" ? `down (${detail})` : state,
  );
  const counts = [...byCause].map(([cause, some]) => `${some.length} ${cause}`);
  return `the service ${name} has no working node: ${counts.join(", ") || "its range selects none"}`;
}
