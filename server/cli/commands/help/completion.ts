import type { Command } from "commander";
import { HeadClient, headListens } from "../../client.ts";
import { bashCompletion } from "./completion-script.ts";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/problem.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "print a completion script for bash",
  description: `Prints a bash script that completes commands and options. While the head is running, it also completes the names of nodes, groups and images.`,
  examples: [
    ["source <(provision completion bash)", "enable completion in the current shell"],
    [
      "provision completion bash | sudo tee /etc/bash_completion.d/provision >/dev/null",
      "enable completion in all new shells",
    ],
  ],
};

/** `provision completion bash`; `completion words` is what that script asks. */
export function addCompletion(program: Command, context: CliContext): void {
  const command = define(program, "completion", text).argument(
    "<shell>",
    "the shell; only bash is supported",
  );
  act(command, text, "other", context, async (run, what = "") => {
    if (what === "bash") run.terminal.out(bashCompletion(program));
    else if (what === "words") await printWords(run);
    else
      throw usageError(
        "",
        `unsupported shell "${what}"; completion is available only for bash`,
        "provision completion bash",
      );
  });
}

/** Names for the script, one a line; silent about everything that is wrong, since the user is in the midst of a line. */
async function printWords(run: Run): Promise<void> {
  try {
    const { socket } = run.config();
    if (!(await headListens(socket))) return;
    const head = new HeadClient(socket, run.context.interrupt());
    const [{ nodes }, { groups }, { images }] = await Promise.all([
      head.call("GET /api/nodes?brief=1"),
      head.call("GET /api/groups"),
      head.call("GET /api/images"),
    ]);
    const words = [
      ...nodes.map(({ name }) => `node ${name}`),
      ...groups.map(({ name }) => `group ${name}`),
      ...images.flatMap(({ name, version, tags }) => [
        `image ${name}`,
        `image ${name}@${version}`,
        ...tags.map((tag) => `image ${name}:${tag}`),
      ]),
    ];
    run.terminal.out([...new Set(words)].join("\n"));
  } catch {
    // Nothing to offer.
  }
}
