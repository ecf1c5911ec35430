import { escapeControls } from "../../../common/escape-controls.ts";
import { shorten } from "../../../common/shorten.ts";
import { type Column, plainTable } from "../../../common/table.ts";
import { formatClockDuration } from "../../../common/time.ts";
import type { JobRecord } from "./job-record.ts";

/** A terminal shows at most this much of a command, because one wrapped compiler command can fill the screen. */
const commandLength = 100;

const movesColumn: Column<JobRecord> = {
  title: "MOVES",
  value: ({ moves }) => `${moves ?? "-"}`,
  optional: 4,
};

/** Returns what `mps` prints. With `width`, the table fits a terminal. */
export function jobTable(jobs: readonly JobRecord[], nowMs: number, width?: number): string {
  const columns: Column<JobRecord>[] = [
    { title: "JOB", value: ({ id }) => id },
    { title: "USER", value: ({ user }) => user, optional: 1 },
    { title: "FROM", value: ({ home }) => home, optional: 5 },
    {
      title: "ELAPSED",
      value: ({ startedAtMs }) => formatClockDuration(Math.max(0, nowMs - startedAtMs) / 1000),
      optional: 2,
    },
    {
      title: "CPU",
      value: ({ state, cpuSeconds }) => (state === "waiting" ? "waiting" : formatClockDuration(cpuSeconds)),
    },
    {
      title: "MEMORY",
      value: ({ memoryBytes }) => (memoryBytes === 0 ? "-" : `${Math.ceil(memoryBytes / 2 ** 20)}M`),
      optional: 3,
    },
    { title: "NODE", value: ({ state, node }) => (state === "waiting" ? "-" : node) },
    ...(jobs.some(({ moves }) => moves !== undefined) ? [movesColumn] : []),
    {
      title: "COMMAND",
      value: ({ command }) => shorten(command.join(" "), width === undefined ? Infinity : commandLength),
    },
  ];
  const reasons = [
    ...jobs.flatMap(({ id, cannotMove }) =>
      cannotMove === undefined ? [] : `${id} cannot move: ${cannotMove}`,
    ),
    ...waitLines(jobs),
  ].map((line) => escapeControls(line));
  return [...plainTable(columns, jobs, width), ...(reasons.length > 0 ? ["", ...reasons] : []), ""].join(
    "\n",
  );
}

/** Returns one line for each reason, because a whole queue has the same one. */
function waitLines(jobs: readonly JobRecord[]): string[] {
  return [...Map.groupBy(jobs, ({ waitReason }) => waitReason)].flatMap(([reason, [first, ...others]]) => {
    if (reason === undefined) return [];
    return `${first?.id} ${others.length === 0 ? "waits" : `and ${others.length} more wait`}: ${reason}`;
  });
}
