import { type Command, CommanderError } from "commander";
import { escapeControlsInLines } from "../../common/escape-controls.ts";
import {
  asksForOverview,
  commandOf,
  commandsNeeded,
  loadCommands,
  shortNamesBySubject,
} from "./command-table.ts";
import { describeError, exitStatusOfError, interruptedStatus } from "./output/problem.ts";
import { createRootCommand, helpWidth } from "./root-command.ts";
import type { CliContext } from "./run.ts";

/** Loads the command that the arguments name, and runs it. @throws the command's error, for `printError` */
export async function runCommandLine(words: readonly string[], context: CliContext): Promise<void> {
  const program = await programFor(words, context);
  await program.parseAsync(words, { from: "user" });
}

async function programFor(words: readonly string[], context: CliContext): Promise<Command> {
  if (asksForOverview(words)) {
    const { overview } = await import("./help-overview.ts");
    const program = createRootCommand(context, []);
    program.helpInformation = () =>
      overview(program, shortNamesBySubject(), helpWidth(context.streams.stdout.columns));
    program.command("help").action(() => program.outputHelp());
    return program;
  }
  const needed = commandsNeeded(words);
  return needed === "all"
    ? (await import("./program.ts")).createProgram(context)
    : createRootCommand(context, await loadCommands(needed));
}

/** Prints the error with which a command line has failed, and returns the exit status. */
export function printError(
  error: unknown,
  words: readonly string[],
  { streams: { stderr }, env }: CliContext,
  isInterrupted: boolean,
): number {
  if (isInterrupted) {
    stderr.write("provision: interrupted\n");
    return interruptedStatus;
  }
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return 0; // help and version, which were asked for
    if (error.code === "commander.help") return 2; // no command was given, and the help has been printed
    stderr.write(
      escapeControlsInLines(
        `provision: ${error.message.replace(/^error: /, "")}\ntry: ${usageHint(error, words)}\n`,
      ),
    );
    return 2;
  }
  stderr.write(`${describeError(error)}\n`);
  if (env["PROVISION_DEBUG"] === "1" && error instanceof Error)
    stderr.write(escapeControlsInLines(`${error.stack}\n`));
  return exitStatusOfError(error);
}

function usageHint(error: CommanderError, words: readonly string[]): string {
  const command = commandOf(words);
  if (command === undefined || error.code === "commander.unknownCommand") return "provision --help";
  // A shell that finds files named like nodes puts their names in the place of an unquoted range.
  const quotes =
    error.code === "commander.excessArguments" ? "put the node range in single quotes, or see " : "";
  return `${quotes}provision help ${command}`;
}
