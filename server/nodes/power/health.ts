import { clipped } from "../../base/lib/limits.ts";
import type { BmcHealth, BmcSeverity } from "../../state/model/responses/bmc.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";
import { quoted } from "./failures.ts";

export type HealthProblem = { severity: BmcSeverity; text: string };

const maxProblems = 20;

/** Returns the health of a machine that has these problems now. The critical ones are listed first. */
export function healthOf(problems: readonly HealthProblem[], bmc: Bmc): BmcHealth {
  const { critical = [], warning = [] } = Object.groupBy(problems, ({ severity }) => severity);
  const sorted = [...critical, ...warning];
  return {
    state: sorted[0]?.severity ?? "ok",
    problems: [...new Set(sorted.map(({ text }) => text))]
      .slice(0, maxProblems)
      .map((text) => quoted(clipped(text), bmc)),
  };
}
