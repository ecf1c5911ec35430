import type { Command } from "commander";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { type Column, renderTable } from "../../../../common/table.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type {
  ActionResponse,
  FileDiff,
  HistoryEntryResponse,
} from "../../../state/model/responses/changes.ts";
import { fileTitle } from "../../../state/model/file-diffs.ts";
import { printPlanLines } from "../../output/changes.ts";
import { printDiffLines } from "../../output/diff-lines.ts";
import type { HeadClient } from "../../client.ts";
import { act, type CommandText, define, wholeNumber } from "../../define.ts";
import { formatTime } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "list changes to the inventory, and actions on nodes and images",
  description: `Lists changes to the inventory, newest first, with the time, user, command and a summary. The history holds the last 1000 changes, up to 64 MiB. provision rollback restores the state after any of them.

A second table lists actions, such as drains, reboots, power requests and image builds, and whether they failed. They have no number and cannot be rolled back.`,
  examples: [
    ["provision history", "list the last 20 changes and actions"],
    ["provision history 42", "show the details of change 42, with the diffs of its files"],
    ["provision history --node n001", "show who has changed n001 or its groups, and how"],
    ["provision history --limit 1000 --json", "print the last 1000 of each as JSON"],
  ],
};

export function addHistory(program: Command, context: CliContext): void {
  const command = define(program, "history", text)
    .argument("[number]", "show the details of this change; a node's name works like --node")
    .option(
      "--node <node>",
      "show the details of the changes to this node and its groups, and the actions on it",
    )
    .option(
      "--limit <changes>",
      "maximum number of changes, and of actions, to list (default: 20)",
      wholeNumber(1, 99_999),
    );
  act<{ limit?: number; node?: string }>(command, text, "reads", context, async (run, word?: string) => {
    const { terminal } = run;
    const number = /^\d+$/.test(word ?? "") ? word : undefined;
    const node = run.options.node ?? (number === undefined ? word : undefined);
    const limit = number === undefined ? (run.options.limit ?? 20) : 100_000;
    const found = await run.head(async (head) => {
      const changes = await head.newest("GET /api/v1/history", limit, { node });
      if (number === undefined) {
        return { changes, actions: await head.newest("GET /api/v1/history/actions", limit, { node }) };
      }
      const wanted = changes.filter((change) => String(change.number) === number);
      return { changes: wanted, files: wanted.length === 0 ? undefined : await filesOf(head, number) };
    });
    const { changes, actions = [], files = [] } = found;
    if (run.options.json === true) run.json(found);
    else if (changes.length + actions.length === 0)
      terminal.err(
        number === undefined ? "no changes recorded yet" : `change ${number} is not in the history`,
      );
    else if (number === undefined && node === undefined) {
      const tables = [
        ...(changes.length === 0 ? [] : [renderTable(columns, changes, terminal)]),
        ...(actions.length === 0 ? [] : [renderTable(actionColumns, actions, terminal)]),
      ];
      terminal.out(tables.join("\n\n"));
    } else {
      for (const change of changes) {
        terminal.out(titleOf(change));
        printPlanLines(terminal, change.lines.map(escapeControls), "  ");
      }
      for (const file of files) {
        terminal.out(`\n${terminal.paint("bold", fileTitle(file))}`);
        printDiffLines(terminal, file.lines, 2);
      }
      if (actions.length > 0) terminal.out(`\n${renderTable(actionColumns, actions, terminal)}`);
    }
    return number !== undefined && changes.length === 0 ? 1 : 0;
  });
}

async function filesOf(head: HeadClient, number: string): Promise<readonly FileDiff[] | undefined> {
  try {
    return (await head.call("GET /api/v1/history/:number/files", { number })).files;
  } catch (error) {
    // Only administrators may read files.
    if (error instanceof AppError && error.code === "forbidden") return undefined;
    throw error;
  }
}

const actionColumns: readonly Column<ActionResponse>[] = [
  { title: "RESULT", value: ({ error }) => (error === undefined ? "ok" : "failed") },
  { title: "TIME", optional: 1, value: ({ atMs }) => formatTime(atMs) },
  { title: "USER", optional: 2, value: ({ user }) => user },
  { title: "COMMAND", optional: 3, value: ({ command }) => command },
  {
    title: "ACTION",
    value: ({ summary, error }) => (error === undefined ? summary : `${summary} (${error})`),
  },
];

const columns: readonly Column<HistoryEntryResponse>[] = [
  { title: "NUMBER", value: (change) => String(change.number), align: "right" },
  { title: "TIME", optional: 1, value: (change) => formatTime(change.atMs) },
  { title: "USER", optional: 2, value: (change) => change.user },
  { title: "COMMAND", optional: 3, value: (change) => change.command },
  { title: "SUMMARY", value: (change) => change.summary },
];

function titleOf({ number, atMs, user, command, summary }: HistoryEntryResponse): string {
  return escapeControls(`change ${number}, ${formatTime(atMs)}, ${user}, ${command}: ${summary}`);
}
