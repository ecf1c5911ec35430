import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { dryRunOf, reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "let an image's tag go back to what it named before",
  description: `Lets "current", or another tag, name the version again that it named before; said again, the one before that. Nodes take it when they boot next. Versions that have been removed meanwhile are passed over.`,
  examples: [
    ["provision rollback-image debian-13", "the version before the present one"],
    ["provision rollback-image debian-13 --dry-run", "only say which one that is"],
    ["provision rollback-image debian-13 --tag canary", "of another tag"],
  ],
};

/** `provision rollback-image` */
export function addRollbackImage(program: Command, context: CliContext): void {
  const command = define(program, "rollback-image", text)
    .argument("<image>", "name of the image")
    .option("--tag <name>", "tag that is to go back (default: current)");
  act<{ tag?: string }>(command, text, "changes", context, async (run, name = "") => {
    const { tag } = run.options;
    const request = { name, ...(tag === undefined ? {} : { tag }), ...dryRunOf(run) };
    const answer = await run.head((head) => head.call("POST /api/images/rollback", request));
    reportImageChange(run, "move", answer);
  });
}
