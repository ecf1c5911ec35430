import { existsSync } from "node:fs";
import type { Command } from "commander";
import { decodeText, withoutComments } from "../base/lib/decode-text.ts";
import { parseMac } from "../base/lib/mac.ts";
import { isNodeName } from "../state/model/node.ts";
import { emptyRange, emptySelection, isSearch, noNodeText, rangeOfNames } from "../state/model/node-range.ts";
import { nodeNames } from "./head-lists.ts";
import { usageError } from "./output/errors.ts";
import type { Run } from "./run.ts";
import { refuseSplitOptionRange, refuseStrayWords } from "./stray-words.ts";
import { inputName, readInputFile } from "./text-file.ts";

/** These commands query a range once, so the head evaluates it with their request. */
const evaluatedByHead: ReadonlySet<string> = new Set(["list-nodes", "why"]);

/** These commands print an empty list for an empty selection. All others fail. */
const listsNothing: ReadonlySet<string> = new Set([
  ...evaluatedByHead,
  "show-node",
  "events",
  "power status",
  "bmc status",
]);

/** Lets a command whose only argument is a range take it as several words. */
export function allowRangeWords(command: Command): void {
  if (command.registeredArguments.length === 1 && takesRange(command)) command.allowExcessArguments();
}

/**
 * Reads the ranges that are `-` from standard input, and replaces selectors and wildcards with the names that they select now. A command
 * that waits would otherwise lose sight of its nodes when their state changes. Returns the arguments for the command's handler.
 * @throws AppError("not-found") if the selection is empty
 */
export async function readRanges(
  command: Command,
  name: string,
  run: Run,
  args: readonly (string | undefined)[],
): Promise<readonly (string | undefined)[]> {
  refuseSplitOptionRange(command);
  const options: Record<string, unknown> = run.options;
  for (const option of command.options.filter(({ flags }) => flags.endsWith("<range>")))
    if (options[option.attributeName()] === "-") options[option.attributeName()] = await requiredInput();
  const [first, ...rest] = args;
  if (name === "add-node" && first === "-") return [await requiredInput(), ...rest];
  if (first === undefined || !takesRange(command)) return args;
  if (command.registeredArguments.length === 1) await refuseStrayWords(command, run);
  const given = command.registeredArguments.length === 1 ? joinWords(command.args, name) : first;
  run.givenRange = given;
  const written = given === "-" ? await rangeFromInput() : given;
  const range = written !== undefined && needsHead(written, name) ? await resolve(run, written) : written;
  if (range !== undefined) return [range, ...rest];
  if (!listsNothing.has(name)) throw emptySelection(given);
  if (!evaluatedByHead.has(name)) run.terminal.err(`provision: ${noNodeText(given)}`);
  return [emptyRange, ...rest];
}

/** Returns the words of a file, or of standard input for `-`. A `#` starts a comment, as for ClusterShell's `nodeset`. @throws AppError */
export async function readWords(file: string): Promise<string[]> {
  const text = decodeText(await readInputFile(file), inputName(file), withoutComments);
  return withoutComments(text).match(/(?:"[^"\n]*"|\S)+/g) ?? [];
}

function takesRange(command: Command): boolean {
  return command.registeredArguments[0]?.name() === "range";
}

function joinWords(words: readonly string[], name: string): string {
  // A shell that finds files named like nodes puts their names in the place of an unquoted range.
  if (words.length > 1 && words.every((word) => existsSync(word)))
    throw usageError(
      "",
      "too many arguments: they are the names of files, which the shell may have put in the place of a range",
      `put the node range in single quotes, or see provision help ${name}`,
    );
  return rangeOfWords(words);
}

/** Compresses a list of names, because the head limits the length of a URL. */
function rangeOfWords(words: readonly string[]): string {
  const isList = words.length > 1 && words.every((word) => isNodeName(word) && word !== "all");
  return isList ? rangeOfNames([...new Set(words)]) : words.join(" ");
}

async function rangeFromInput(): Promise<string | undefined> {
  const words = await readWords("-");
  return words.length === 0 ? undefined : rangeOfWords(words);
}

async function requiredInput(): Promise<string> {
  const range = await rangeFromInput();
  if (range === undefined) throw emptySelection("-");
  return range;
}

function needsHead(range: string, name: string): boolean {
  // `simulate` also takes the MAC addresses of machines that are no nodes.
  const hasOnlyMacs = range.split(",").every((item) => parseMac(item.trim()) !== undefined);
  return !evaluatedByHead.has(name) && !hasOnlyMacs && isSearch(range);
}

async function resolve(run: Run, range: string): Promise<string | undefined> {
  const names = await run.head((head) => nodeNames(head, range));
  return names.length === 0 ? undefined : rangeOfNames(names);
}
