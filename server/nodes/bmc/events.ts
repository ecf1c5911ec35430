import { formatRoundedDuration } from "../../../common/time.ts";
import { type BmcEvent, recentEventMs } from "../../state/model/responses/bmc.ts";

/** Returns the different events of the last seven days. An event without a time is not known to be recent. */
export function recentEvents(log: readonly BmcEvent[], nowMs: number): (BmcEvent & { age: string })[] {
  const recent = log.filter(({ atMs = -Infinity }) => nowMs - atMs < recentEventMs);
  return recent
    .filter((event, index) => recent.findIndex(({ message }) => message === event.message) === index)
    .map((event) => ({ ...event, age: formatRoundedDuration(Math.max(0, nowMs - (event.atMs ?? 0))) }));
}
