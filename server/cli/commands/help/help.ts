import type { Command } from "commander";
import type { CliContext } from "../../run.ts";
import { helpTopics } from "../../help-topics.ts";
import { usageError } from "../../output/problem.ts";
import { nearestName } from "../../../state/model/nearest-name.ts";

/** `provision help [COMMAND|TOPIC]`. Our own, since commander's knows no topics. */
export function addHelp(program: Command, { streams }: CliContext): void {
  program
    .command("help")
    .summary("print help for a command or a topic")
    .description(`Prints help for a command or a topic. The topics are ${[...helpTopics.keys()].join(", ")}.`)
    .argument("[words...]", "a command, such as `add-node` or `lab up`, or a topic")
    .addHelpText(
      "after",
      "\nExamples:\n  provision help add-node\n  provision help lab up\n  provision help ranges\n",
    )
    .action((words: readonly string[]) => {
      const topic = words.length === 1 ? helpTopics.get(words[0] ?? "") : undefined;
      if (topic !== undefined) streams.stdout.write(`${topic.text(program)}\n`);
      else findCommand(program, words).outputHelp();
    });
}

function findCommand(program: Command, words: readonly string[]): Command {
  let found = program;
  for (const word of words) {
    const next = found.commands.find((command) => [command.name(), ...command.aliases()].includes(word));
    if (next === undefined) throw noSuchCommand(found, word);
    found = next;
  }
  return found;
}

function noSuchCommand(parent: Command, word: string): Error {
  const near = nearestName(word, [...parent.commands.map((command) => command.name()), ...helpTopics.keys()]);
  const hint = near === undefined ? "provision --help" : `provision help ${near}`;
  return usageError("", `unknown command or help topic "${word}"`, hint);
}
