import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "revoke a token of the REST API",
  description: `Removes a token. The head refuses it at once, even if its disk is full, and ends its waiting requests, streams and dashboard sessions. Tokens that were created with it stay valid; provision list-tokens shows who created each one.`,
  examples: [
    ["provision remove-token alice", "revoke the token alice"],
    ["provision remove-token alice --dry-run", "check that the token exists"],
  ],
};

/** `provision remove-token` */
export function addRemoveToken(program: Command, context: CliContext): void {
  const command = define(program, "remove-token", text).argument("<name>", "name of the token");
  act(command, text, "changes", context, async (run, name = "") => {
    if (name === "") throw usageError("name", "is empty", "provision list-tokens");
    const { dryRun = false } = run.options;
    const token = await run.head((head) => head.call("DELETE /api/v1/tokens/:name", { name, dryRun }));
    if (run.options.json === true) run.json(token);
    else run.terminal.out(`${dryRun ? "would remove" : "removed"}: ${token.name}`);
  });
}
