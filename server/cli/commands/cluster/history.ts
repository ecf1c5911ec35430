import { type Command, InvalidArgumentError } from "commander";
import type { HistoryEntryResponse } from "../../../model/plan-responses.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatTime } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";
import { renderTable } from "../../output/table.ts";

const text: CommandText = {
  summary: "list the changes of the inventory",
  description: `Lists the changes of the inventory, the newest first: when, by whom, by which command, and what. The newest 1000 are kept, and at most 64 MiB of them. provision rollback goes back to the state after any of them.`,
  examples: [
    ["provision history", "the newest 20"],
    ["provision history 42", "all that is known of one change"],
    ["provision history --limit 1000 --json", "every one, as JSON"],
  ],
};

/** `provision history` */
export function addHistory(program: Command, context: CliContext): void {
  const command = define(program, "history", text)
    .argument("[number]", "show this change alone")
    .option("--limit <changes>", "how many to list (default: 20)", atLeastOne);
  act<{ limit?: number }>(command, text, "reads", context, async (run, number?: string) => {
    const limit = number === undefined ? (run.options.limit ?? 20) : 100_000;
    const { changes } = await run.head((head) => head.call("GET /api/history", { limit }));
    const some =
      number === undefined ? changes : changes.filter((change) => String(change.number) === number);
    if (run.options.json === true) run.json({ changes: some });
    else if (some.length === 0)
      run.terminal.err(
        number === undefined ? "nothing has been changed yet" : `there is no change ${number}`,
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
  { title: "WHEN", value: (change: HistoryEntryResponse) => formatTime(change.atMs) },
  { title: "WHO", value: (change: HistoryEntryResponse) => change.user },
  { title: "COMMAND", value: (change: HistoryEntryResponse) => change.command },
  { title: "WHAT", value: (change: HistoryEntryResponse) => change.summary, least: 20 },
];

function detail({ number, atMs, user, command, summary, lines }: HistoryEntryResponse): string[] {
  return [
    `change ${number}, ${formatTime(atMs)}, ${user}, ${command}: ${summary}`,
    ...lines.map((line) => `  ${line}`),
  ];
}

function atLeastOne(value: string): number {
  if (/^[1-9]\d{0,4}$/.test(value)) return Number(value);
  throw new InvalidArgumentError("it takes a number, 1 at least.");
}
