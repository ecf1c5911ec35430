import { type Command, Help } from "commander";
import { manualIndex } from "../paths.ts";
import { familyOf, namesOf } from "./guesses/families.ts";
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

/** The topics of `provision help`. Their texts are in help-topics.ts, which is slow to load. */
export const topicSummaries = [
  ["start", "the first steps in full, with and without hardware"],
  ["commands", "every command with a summary"],
  ["ranges", "how to select nodes, as in 'n[001-016]' or @compute"],
  ["settings", "the network, disks, files and services of a node"],
  ["options", "DHCP options"],
  ["environment", "exit statuses and environment variables"],
] as const;

/** Returns `provision --help`. It must fit on two screens of 24 lines, so it lists commands only by name. */
export function overview(
  program: Command,
  commands: readonly [heading: string, names: string[]][],
  width: number,
): string {
  const subjects = commands.map(([heading, names]): Row => [heading.replace(/:$/, ""), names.join(", ")]);
  const options = program.options.map(({ flags }) => flags).join(", ");
  return `${[
    `Usage: provision ${program.usage()}`,
    program.description(),
    section("First steps, as root:", firstSteps, width),
    section("Commands:", subjects, width),
    section(
      "More with provision help WORD:",
      [["COMMAND", "its options and examples; node, group or image lists a family"], ...topicSummaries],
      width,
    ),
    [
      `Options: ${options}, -h, --help`,
      "Other programs: mexec (run a job), mpmake (parallel make), mon (watch the load)",
      `Manual: ${manualIndex}`,
    ].join("\n"),
  ].join("\n\n")}\n`;
}

/** Returns `provision help commands`. */
export function commandList(program: Command): string {
  const row = (command: Command): Row => [nameOf(command) + argumentsOf(command), command.summary()];
  return [...bySubject(program)]
    .map(([heading, commands]) => section(heading, commands.flatMap(leavesOf).map(row), 100))
    .join("\n\n");
}

/** Returns `provision help node` and its kind. */
export function familyList(program: Command, noun: string): string {
  const family = [...familyOf(namesOf(program), noun)];
  const rows = family.flatMap(([, name]) =>
    program.commands
      .filter((command) => command.name() === name)
      .map((command): Row => [
        name + (argumentsOf(command) || (command.commands.length > 0 ? " ..." : "")),
        command.summary(),
      ]),
  );
  const [verb, name] = family[0] ?? [];
  return [
    section(`Commands for ${noun}s:`, rows, 100),
    `\`provision ${noun} ${verb}\` and \`provision ${verb} ${noun}\` both mean \`provision ${name}\`.\nFor arguments, options and examples: provision help ${name}`,
  ].join("\n\n");
}

/** Returns the top-level commands by their heading. */
export function bySubject(program: Command): Map<string, Command[]> {
  return Map.groupBy(program.commands, (command) => command.helpGroup());
}

/** Returns the commands at or below `command` that can be run. */
export function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
}

function nameOf(command: Command): string {
  return fullName(command).replace("provision ", "");
}

function section(heading: string, rows: readonly Row[], helpWidth: number): string {
  const help = Object.assign(new Help(), { helpWidth });
  const termWidth = Math.max(...rows.map(([term]) => term.length));
  return [heading, ...rows.map(([term, text]) => help.formatItem(term, termWidth, text, help))].join("\n");
}
