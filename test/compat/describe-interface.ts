/** Lists the commands and configuration keys of a checkout. These are the only imports of its modules. */
import type { Command, Option } from "commander";
import { join } from "node:path";
import { type CommandInterface, isObject, type Json } from "./fixtures.ts";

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

/** Returns the keys that the schema reads while it validates `configuration`, whether present or not. */
export async function listConfigurationKeys(checkout: string, configuration: Json): Promise<string[]> {
  const { checkConfig } = (await import(join(checkout, "server/config/schema.ts"))) as {
    checkConfig: (input: unknown) => unknown;
  };
  const keys = new Set<string>();
  const trace = (value: Json | undefined, prefix: string): unknown => {
    if (Array.isArray(value)) return value.map((item) => trace(item, prefix));
    if (!isObject(value)) return value;
    return new Proxy(value, {
      get: (target, key) => {
        if (typeof key === "symbol" || key in Object.prototype) return Reflect.get(target, key) as unknown;
        keys.add(prefix + key);
        return trace(target[key], `${prefix}${key}.`);
      },
    });
  };
  checkConfig(trace(configuration, ""));
  return [...keys].sort();
}
