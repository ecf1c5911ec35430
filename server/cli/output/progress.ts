import type { Clock } from "../../base/lib/clock.ts";
import { formatDuration } from "../../../common/time.ts";
import type { Terminal } from "./terminal.ts";

type Progress = { phase: string; percent: number };

/** A line without a terminal at least so often, that a log shows life. */
const plainIntervalMs = 30_000;

/**
 * Reports the progress of a long task on standard error. On a terminal it redraws one line; otherwise it prints a line for each
 * phase and one every 30 s. Call `tick` periodically to update the elapsed time.
 */
export function createProgressReport(
  terminal: Pick<Terminal, "err" | "progress">,
  clock: Clock,
): { update: (progress: Progress) => void; tick: () => void; end: () => void } {
  const startedAtMs = clock.nowMs();
  let latest: Progress | undefined;
  let shown: (Progress & { atMs: number }) | undefined;

  const lineOf = ({ phase, percent }: Progress): string => {
    const elapsed = formatDuration(Math.floor((clock.nowMs() - startedAtMs) / 1000) * 1000);
    return `${String(percent).padStart(3)} %  ${phase}  (${elapsed})`;
  };
  const tick = (): void => {
    if (latest === undefined) return;
    if (terminal.progress !== undefined) {
      terminal.progress.show(lineOf(latest).slice(0, terminal.progress.width));
      return;
    }
    const nowMs = clock.nowMs();
    if (shown?.phase === latest.phase && nowMs - shown.atMs < plainIntervalMs) return;
    terminal.err(lineOf(latest));
    shown = { ...latest, atMs: nowMs };
  };
  return {
    tick,
    update: (progress) => {
      latest = progress;
      tick();
    },
    end: () => {
      if (latest !== undefined) terminal.progress?.show("");
    },
  };
}
