import { Command } from "commander";
import { provisionVersion } from "../paths.ts";
import type { CommandGroup } from "./command-table.ts";
import { addGeneralOptions } from "./general-options.ts";
import type { CliContext } from "./run.ts";

/** Builds the `provision` command with the given subcommands. Usage errors are thrown as CommanderError; they are not printed and do not exit the process. */
export function createRootCommand(context: CliContext, groups: readonly CommandGroup[]): Command {
  const { stdout, stderr } = context.streams;
  const program = new Command("provision")
    .description("Boots diskless machines from one head node and runs them as a single cluster.")
    .usage("COMMAND [ARGUMENTS] [OPTIONS]")
    .version(provisionVersion, "--version", "print the version")
    .enablePositionalOptions()
    .helpCommand(false)
    .exitOverride()
    .configureHelp({
      subcommandTerm: (command) => command.name() + argumentsOf(command),
      // Each description states its own default.
      optionDescription: (option) => option.description,
    })
    .configureOutput({
      writeOut: (text) => void stdout.write(text),
      writeErr: (text) => void stderr.write(text),
      outputError: () => undefined,
      getOutHelpWidth: () => helpWidth(stdout.columns),
      getErrHelpWidth: () => helpWidth(stderr.columns),
    });
  addGeneralOptions(program, false);
  for (const { heading, commands } of groups) {
    program.commandsGroup(heading);
    for (const add of commands) add(program, context);
  }
  return program;
}

/** Long lines are hard to read, however wide the terminal is. */
function helpWidth(columns: number | undefined): number {
  return Math.min(columns ?? 100, 110);
}

function argumentsOf(command: Command): string {
  return command.registeredArguments
    .map((argument) => (argument.required ? ` <${argument.name()}>` : ` [${argument.name()}]`))
    .join("");
}
