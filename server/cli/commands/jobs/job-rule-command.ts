import type { Command } from "commander";
import type { JobRulesChange } from "../../../state/model/requests.ts";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText } from "../../define.ts";
import type { CliContext } from "../../run.ts";

/** Adds the handler of a command that changes the remote job rules of the node range in its first argument. */
export function actOnJobRules(
  command: Command,
  text: CommandText,
  context: CliContext,
  words: { done: string; wouldBe: string; change: (argument: string) => JobRulesChange },
): void {
  act(command, text, "changes", context, async (run, range = "", argument = "") => {
    const change = words.change(argument);
    const request = { range, change, dryRun: run.options.dryRun };
    const answer = await run.head((head) => head.call("POST /api/v1/job-rules", request));
    return reportChange(run, words, answer);
  });
}
