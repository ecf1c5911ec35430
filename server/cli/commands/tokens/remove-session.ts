import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "log browsers out of the dashboard",
  description: `Ends one session of the dashboard, or all sessions and unused login links of a user or token. A token stays valid, and can log in again until you remove it.

A session from a login link also ends by itself when its account is deleted, expires or loses a group.`,
  examples: [
    ["provision remove-session alice", "end all sessions of alice, also those that she opened with sudo"],
    ["provision remove-session 3f9c01b2de", "end one session from provision list-sessions"],
  ],
};

export function addRemoveSession(program: Command, context: CliContext): void {
  const command = define(program, "remove-session", text).argument(
    "<name>",
    "ID of a session, or name of a user or token",
  );
  act(command, text, "changes", context, async (run, name = "") => {
    if (name === "") throw usageError("name", "is empty", "provision list-sessions");
    const { dryRun = false } = run.options;
    const result = await run.head((head) => head.call("DELETE /api/v1/sessions/:name", { name, dryRun }));
    const ended = [
      ...result.sessions.map(({ id, user }) => `session ${id} of ${user}`),
      ...(result.links === 0 ? [] : [`${result.links} unused login link${result.links === 1 ? "" : "s"}`]),
    ];
    run.print(result, () =>
      ended.map((each) => `${dryRun ? "would remove" : "removed"}: ${each}`).join("\n"),
    );
  });
}
