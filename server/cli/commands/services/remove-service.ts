import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportChange } from "../../output/changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "remove an HTTP service",
  description:
    "Removes a service. The head stops listening on its port, and requests in progress finish normally. The web servers on the nodes keep running. HAProxy is stopped when the last service is removed.",
  examples: [
    ["provision remove-service web", "remove the service web"],
    ["provision remove-service web --dry-run", "show what would change"],
  ],
};

/** `provision remove-service` */
export function addRemoveService(program: Command, context: CliContext): void {
  const command = define(program, "remove-service", text).argument("<service>", "name of the service");
  act(command, text, "changes", context, async (run, name = "") => {
    const request = { name, dryRun: run.options.dryRun === true };
    const answer = await run.head((head) => head.call("DELETE /api/v1/services/:name", request));
    return reportChange(run, { done: "removed", wouldBe: "would remove" }, answer);
  });
}
