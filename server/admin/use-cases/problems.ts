import { smartCheck } from "../../../common/health-checks.ts";
import { systemClock } from "../../base/lib/clock.ts";
import { notificationsName, type ProblemFinder } from "../notifications/use-cases.ts";
import type { UseCaseDeps } from "./deps.ts";
import type { RackUseCases } from "./rack.ts";

/** An agent has read the SMART data of all its disks within this time. */
const smartReadMs = 180_000;

/** Finds the problems that notifications report. They are those of the dashboard, without its reminders. */
export function problemFinder(deps: UseCaseDeps, rack: RackUseCases): ProblemFinder {
  const { directory, tracker } = deps;
  return {
    all: async () => [
      ...(deps.running()?.components() ?? [])
        .filter(
          ({ name, state }) => state !== "running" && state !== "starting" && name !== notificationsName,
        )
        .map(({ name, state, detail }) => ({
          key: `head ${name}`,
          text: `service ${name} ${state}: ${detail}`,
          severity: state === "degraded" ? 0 : 1,
        })),
      ...(await rack.problems()).flatMap(({ node: { id, name }, problems }) =>
        problems.map((each) => ({ ...each, key: `${id} ${each.key}`, node: name, nodeId: id })),
      ),
    ],
    isUnknown: ({ nodeId, check }) => {
      const node = nodeId === undefined ? undefined : directory.byId(nodeId);
      if (node === undefined) return false;
      const { phase, phaseSinceMs } = tracker.stateOf(node);
      if (phase === "local") return false;
      const report = phase === "up" ? tracker.reportOf(node) : undefined;
      if (report === undefined) return true;
      if (check === smartCheck && systemClock.nowMs() - phaseSinceMs < smartReadMs) return true;
      return check !== undefined && report.pendingChecks?.includes(check) === true;
    },
  };
}
