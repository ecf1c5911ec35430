import { formatRoundedDuration } from "../../../common/time.ts";
import type { BmcEvent } from "../../state/model/responses/bmc.ts";

const recentMs = 7 * 24 * 3_600_000;
const maxShown = 3;

/** Returns the latest different events of the last seven days. An event without a time is not known to be recent. */
export function recentEvents(log: readonly BmcEvent[], nowMs: number): (BmcEvent & { age: string })[] {
  const recent = log.filter(({ atMs = -Infinity }) => nowMs - atMs < recentMs);
  return recent
    .filter((event, index) => recent.findIndex(({ message }) => message === event.message) === index)
    .slice(0, maxShown)
    .map((event) => ({ ...event, age: formatRoundedDuration(Math.max(0, nowMs - (event.atMs ?? 0))) }));
}
