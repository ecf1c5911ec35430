/** Lists the interface of a checkout. */
import type { Command, Option } from "commander";
import { globSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type CommandInterface, type Interface, setupSuite } from "./fixtures.ts";
import { runInSandbox } from "./sandbox/run.ts";
import { configuration } from "./scenario/setup.ts";
import { cli, exec, start, withText, write } from "./scenario/steps.ts";

const tools = ["mon", "mexec", "mps", "mkill"];

/** Prints the name of each variable. The fields of `nodes` have no prefix, as in a loop over that list. */
const variablesTemplate = `{{#each this}}
variable {{@key}}
{{/each}}
{{#each node}}
variable node.{{@key}}
{{/each}}
{{#each head}}
variable head.{{@key}}
{{/each}}
{{#each shared}}
variable shared.{{@key}}
{{/each}}
{{#each nodes}}{{#each this}}
variable {{@key}}
{{/each}}{{/each}}
`;

export async function describeInterface(checkout: string): Promise<Interface> {
  const steps = [
    write({
      "provision.yaml": configuration,
      "templates/variables.hbs": variablesTemplate,
      "shared/placeholder": "",
    }),
    start(),
    cli("add-node n001 --mac 52:54:00:00:00:01 --setting files./variables.template=variables"),
    withText(cli("render n001 --json")),
    ...tools.map((tool) => withText(exec(`${tool} --help`))),
  ];
  using directory = mkdtempDisposableSync(join(tmpdir(), "provision-interface-"));
  const archive = join(directory.path, "unused.tar.gz");
  const { results, routes } = await runInSandbox({ checkout, suites: { [setupSuite]: steps }, archive });
  const outputs = (results[setupSuite] ?? []) as { exit?: number; error?: string; stdout?: string }[];
  const failure = outputs.find(({ exit = 0, error }) => exit !== 0 || error !== undefined);
  if (failure !== undefined)
    throw new Error(`cannot list the interface of ${checkout}: ${JSON.stringify(failure)}`);
  const [rendered = "", ...helpTexts] = outputs.flatMap(({ stdout }) => stdout ?? []);

  // This page is generated from the schemas, and a test keeps it current.
  const reference = readFileSync(join(checkout, "docs/configuration.md"), "utf8");
  const [keys = "", settings = ""] = reference.split("\n## Node settings\n");
  const firstColumn = /(?<=^\| `)[^`]+/gm;
  const sources = globSync(join(checkout, "server/**/*.ts")).map((file) => readFileSync(file, "utf8"));
  return {
    commands: await listCommands(checkout),
    tools: Object.fromEntries(tools.map((tool, index) => [tool, flagsOf(helpTexts[index] ?? "")])),
    routes,
    configurationKeys: allMatches(keys.replaceAll("[]", ""), firstColumn),
    settings: allMatches(settings, firstColumn),
    templateVariables: allMatches(rendered, /(?<=variable )[\w.]+(?=\\n)/g),
    metrics: allMatches(sources.join("\n"), /(?<=")provision_\w+(?=",)/g),
  };
}

/** Throws if there is no match, because an empty list would make the coverage test pass. */
function allMatches(text: string, pattern: RegExp): string[] {
  const matches = text.match(pattern);
  if (matches === null) throw new Error(`nothing matches ${pattern} in: ${text.slice(0, 2000)}`);
  return [...new Set(matches)].sort();
}

function flagsOf(help: string): string[] {
  const columns = allMatches(help, /^ {2,6}-\S+(?:,? -\S+)*/gm);
  return allMatches(columns.join(" "), /--?[a-z][\w-]*/gi);
}

/** Returns every command by its full name, such as `provision lab up`, and by each alias. */
export async function listCommands(checkout: string): Promise<Record<string, CommandInterface>> {
  const { createProgram } = (await import(join(checkout, "server/cli/program.ts"))) as {
    createProgram: (context: object) => Command;
  };
  const commands: Record<string, CommandInterface> = {};
  const visit = (command: Command, name: string): void => {
    const { registeredArguments, options } = command;
    commands[name] = {
      required: registeredArguments.filter(({ required }) => required).length,
      arguments: Object.fromEntries(
        registeredArguments.map(({ variadic }, index) => [index, variadic ? "many" : "one"]),
      ),
      flags: Object.fromEntries(
        options.flatMap((option) =>
          [option.short, option.long].flatMap((flag) =>
            flag === undefined ? [] : [[flag, arityOf(option)]],
          ),
        ),
      ),
      mandatoryFlags: options.filter(({ mandatory }) => mandatory).map(({ long }) => long ?? ""),
    };
    for (const child of command.commands) {
      for (const word of [child.name(), ...child.aliases()]) visit(child, `${name} ${word}`);
    }
  };
  visit(createProgram({ streams: process, env: {}, checkout }), "provision");
  return commands;
}

function arityOf({ variadic, required, optional }: Option): CommandInterface["flags"][string] {
  if (variadic) return "many";
  if (required) return "required";
  return optional ? "optional" : "none";
}
