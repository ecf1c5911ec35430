import { type Command, Help } from "commander";
import { argumentsOf, fullName } from "./root-command.ts";

type Row = readonly [term: string, description: string];

const firstSteps: readonly Row[] = [
  ["build-image debian-13", "build the system that nodes boot"],
  ["lab up", "try it on virtual machines (skip to list-nodes)"],
  ["init", "configure this machine as the head"],
  ["doctor", "check the head, and suggest fixes"],
  ["serve", "run the head"],
  ["add-node NAMES", "register real machines"],
  ["list-nodes", "see which nodes are up"],
  ["why NODE", "explain why a node is not up"],
];

/** Returns `provision --help`. It must fit on two screens of 24 lines, so it lists commands only by name. */
export function overview(program: Command, topics: readonly Row[], width: number): string {
  const subjects = [...bySubject(program)].map(([heading, commands]): Row => [
    heading.replace(/:$/, ""),
    commands.map(shortName).join(", "),
  ]);
  const options = program.options.map(({ flags }) => flags).join(", ");
  return `${[
    `Usage: provision ${program.usage()}`,
    program.description(),
    section("First steps, as root:", firstSteps, width),
    section("Commands:", subjects, width),
    section(
      "More with provision help WORD:",
      [["COMMAND", "its arguments, options and examples"], ...topics],
      width,
    ),
    `Options: ${options}, -h, --help`,
  ].join("\n\n")}\n`;
}

/** Returns `provision help commands`. */
export function commandList(program: Command): string {
  const row = (command: Command): Row => [nameOf(command) + argumentsOf(command), command.summary()];
  const listed = new Help().visibleCommands(program);
  const aliases = program.commands.filter((command) => !listed.includes(command));
  return [...bySubject(program), ["Former names:", aliases] as const]
    .map(([heading, commands]) => section(heading, commands.flatMap(leavesOf).map(row), 100))
    .join("\n\n");
}

/** Returns the top-level commands, without aliases, by their heading. */
export function bySubject(program: Command): Map<string, Command[]> {
  return Map.groupBy(new Help().visibleCommands(program), (command) => command.helpGroup());
}

/** Returns the commands at or below `command` that can be run. */
export function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
}

function shortName(command: Command): string {
  const [only = command, ...others] = command.commands;
  return others.length === 0 ? nameOf(only) : `${command.name()} ...`;
}

function nameOf(command: Command): string {
  return fullName(command).replace("provision ", "");
}

function section(heading: string, rows: readonly Row[], helpWidth: number): string {
  const help = Object.assign(new Help(), { helpWidth });
  const termWidth = Math.max(...rows.map(([term]) => term.length));
  return [heading, ...rows.map(([term, text]) => help.formatItem(term, termWidth, text, help))].join("\n");
}
