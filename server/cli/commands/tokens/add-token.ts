import { type Command, Option } from "commander";
import { formatTime } from "../../../../common/time.ts";
import { renameFields } from "../../../base/lib/rename-fields.ts";
import { type Role, roles } from "../../../state/model/access.ts";
import { act, type CommandText, define, seconds } from "../../define.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "create a token for the REST API",
  description: `Creates a token for the REST API, the metrics and remote commands, and prints it on standard output. The head stores only a hash, so the token cannot be shown again. The history records its name for every change made with it.

A viewer reads state, but no secret and no file content. An operator can also drain, reboot and power nodes. An admin can do everything, which includes becoming root on every node.`,
  examples: [
    ["provision add-token prometheus --expires 2y >token", "create a viewer's token and save it"],
    [
      "provision add-token alice --role admin --expires 12h",
      "create an administrator's token for one day's work",
    ],
  ],
};

type Options = { role: Role; expires?: number };

/** `provision add-token` */
export function addAddToken(program: Command, context: CliContext): void {
  const command = define(program, "add-token", text)
    .argument("<name>", "name of the token, such as its user or purpose")
    .addOption(
      new Option("--role <role>", "viewer, operator or admin (default: viewer)")
        .choices(roles)
        .default("viewer"),
    )
    .option("--expires <duration>", "lifetime, such as 30m, 12h, 7d or 2y (default: 90d)", seconds);
  act<Options>(command, text, "changes", context, async (run, name = "") => {
    const { role, expires, dryRun = false } = run.options;
    const request = { name, role, dryRun, lifetimeSeconds: expires };
    const token = await renameFields({ lifetimeSeconds: "--expires" }, () =>
      run.head((head) => head.call("POST /api/v1/tokens", request)),
    );
    if (run.options.json === true) return run.json(token);
    const description = `the token ${name} with the role ${role}, valid until ${formatTime(token.expiresAtMs)}`;
    if (token.secret === undefined) return run.terminal.out(`would add ${description}`);
    run.terminal.out(token.secret);
    run.terminal.err(`added ${description}; it cannot be shown again`);
  });
}
