/** The life of a job of `--all` on one of its nodes, as a pure state machine. It is a child of job-machine.ts. */
import type { RunEvent } from "./job-events.ts";
import type { RunState } from "./job-state.ts";

export function stepRun(state: RunState, event: RunEvent): RunState {
  if (state.is === "ended") return state;
  const { node } = state;
  switch (event.kind) {
    case "queued":
    case "sent":
      return { node, is: event.kind };
    case "started":
      return { node, is: "running" };
    case "nowhere":
    case "failed":
      return { node, is: "ended", hasRun: false, end: { outcome: "not-started", reason: event.reason } };
    case "exited":
      return { node, is: "ended", hasRun: true, end: event.end };
    case "lost": {
      const mayHaveRun = event.code === "broken";
      const outcome = mayHaveRun ? "lost" : "not-started";
      return { node, is: "ended", hasRun: mayHaveRun, end: { outcome, reason: event.reason } };
    }
  }
}

export function hasAnyRun(runs: readonly RunState[]): boolean {
  return runs.some((run) => run.is === "running" || (run.is === "ended" && run.hasRun));
}
