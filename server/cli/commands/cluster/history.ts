import { type Command, InvalidArgumentError } from "commander";
import { escapeControls } from "../../../../common/escape-controls.ts";
import type { HistoryEntryResponse } from "../../../model/responses/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatTime } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";
import { renderTable } from "../../output/table.ts";

const text: CommandText = {
  summary: "list changes to the inventory",
  description: `Lists changes to the inventory, newest first, with the time, user, command and a summary. The history holds the last 1000 changes, up to 64 MiB. provision rollback restores the state after any of them.`,
  examples: [
    ["provision history", "list the last 20 changes"],
    ["provision history 42", "show the details of change 42"],
    ["provision history --limit 1000 --json", "print the whole history as JSON"],
  ],
};

/** `provision history` */
export function addHistory(program: Command, context: CliContext): void {
  const command = define(program, "history", text)
    .argument("[number]", "show the details of this change")
    .option("--limit <changes>", "maximum number of changes to list (default: 20)", atLeastOne);
  act<{ limit?: number }>(command, text, "reads", context, async (run, number?: string) => {
    const limit = number === undefined ? (run.options.limit ?? 20) : 100_000;
    const { changes } = await run.head((head) => head.call("GET /api/history", { limit }));
    const some =
      number === undefined ? changes : changes.filter((change) => String(change.number) === number);
    if (run.options.json === true) run.json({ changes: some });
    else if (some.length === 0)
      run.terminal.err(
        number === undefined ? "no changes recorded yet" : `change ${number} is not in the history`,
      );
    else if (number === undefined) run.terminal.out(renderTable(columns, some, run.terminal));
    else for (const change of some) for (const line of detail(change)) run.terminal.out(line);
    return number !== undefined && some.length === 0 ? 1 : 0;
  });
}

const columns = [
  {
    title: "NUMBER",
    value: (change: HistoryEntryResponse) => String(change.number),
    align: "right" as const,
  },
  { title: "TIME", value: (change: HistoryEntryResponse) => formatTime(change.atMs) },
  { title: "USER", value: (change: HistoryEntryResponse) => change.user },
  { title: "COMMAND", value: (change: HistoryEntryResponse) => change.command },
  { title: "SUMMARY", value: (change: HistoryEntryResponse) => change.summary, least: 20 },
];

function detail({ number, atMs, user, command, summary, lines }: HistoryEntryResponse): string[] {
  return [
    `change ${number}, ${formatTime(atMs)}, ${user}, ${command}: ${summary}`,
    ...lines.map((line) => `  ${line}`),
  ].map(escapeControls);
}

function atLeastOne(value: string): number {
  if (/^[1-9]\d{0,4}$/.test(value)) return Number(value);
  throw new InvalidArgumentError("Expected a number from 1 to 99999.");
}
