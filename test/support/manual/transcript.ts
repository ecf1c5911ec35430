// The `console` blocks of a page are a transcript. This module runs their commands in order, and compares the output with the page.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** `user` is the name before the `$` of the prompt, and empty for root. `start` and `end` locate the output in the page. */
export type Command = {
  text: string;
  user: string;
  heading: string;
  output: string;
  start: number;
  end: number;
};

/** A code block with `title="NAME"` after its language. The reader saves it under that name. */
type SavedFile = { name: string; content: string };

export type Result = { output: string; exitCode: number | undefined };

/** Each key is the start of a command. A key that matches no command fails the test. */
type ByCommand<T> = Record<string, T>;

export type Scene = {
  /** The commands start in this directory, and the page's files are saved there. */
  directory: string;
  run: (command: Command) => Promise<Result>;
  /** These do what the text tells the reader to do before a command, such as waiting for a boot. */
  before?: ByCommand<(command: Command) => Promise<unknown>>;
  /** These replace commands that cannot run in the scene, such as `systemctl`. */
  instead?: ByCommand<(command: Command) => Promise<Result | undefined>>;
  /** These commands may end with this status instead of 0. */
  exitCodes?: ByCommand<number>;
  /** These match further values that differ between runs, such as a measured load. They need the flag `g`. */
  varying?: readonly RegExp[];
};

/** A command continues after a backslash, and includes its here-document. */
const prompt = /^(\w*)\$ ((?:.*\\\n)*(?:.*<<'EOF'.*\n[^]*?^EOF|.*))\n/gm;

export function readTranscript(page: string): (Command | SavedFile)[] {
  let heading = "";
  return [...page.matchAll(/^```(.*)\n([^]*?)^```$|^#+ (.*)/gm)].flatMap((block): (Command | SavedFile)[] => {
    const [, info = "", body = "", title] = block;
    heading = title ?? heading;
    const name = /title="([^"]+)"/.exec(info)?.[1];
    if (name !== undefined) return [{ name, content: body }];
    if (info !== "console") return [];
    const offset = block.index + "```console\n".length;
    return [...body.matchAll(prompt)].map(({ 0: line, 1: user = "", 2: text = "", index }, at, all) => {
      const [start, end] = [offset + index + line.length, offset + (all[at + 1]?.index ?? body.length)];
      return { text, user, heading, output: page.slice(start, end), start, end };
    });
  });
}

const timesAndIdentifiers = [
  /\b\d{8}-[0-9a-f]{8}\b/g,
  /\b\d{4}-?\d\d-?\d\d(?:[T -]\d\d[:-]?\d\d(?:[:-]?\d\d(?:\.\d+)?)?Z?)?/g,
  // The look-arounds keep MAC addresses from counting as times.
  /(?<![:\w])\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?![:\w])/g,
  /(?:\b\d+(?:\.\d+)? ?(?:ms|s|min|h)\b ?)+/g,
  /\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{12,}\b/g,
  /\b(?:pid|process) \d+/g,
];

/** Returns true if the output is what the page shows. In the page, `…` stands for omitted text or lines. */
export function matches(shown: string, output: string, varying: readonly RegExp[] = []): boolean {
  // The width of a column follows its values, so the number of spaces does not count.
  const normalize = (text: string): string =>
    [...varying, ...timesAndIdentifiers]
      .reduce((each, pattern) => each.replaceAll(pattern, " # "), text)
      .split("\n")
      .map((line) => line.trim().replaceAll(/\s+/g, " "))
      .filter((line) => line !== "")
      .map((line) => `${line}\n`)
      .join("");
  const pattern = normalize(shown)
    .split(/(^…\n|…)/m)
    .map((part) => (part === "…\n" && "(?:.*\n)*?") || (part === "…" && ".*") || RegExp.escape(part));
  return new RegExp(`^${pattern.join("")}$`).test(normalize(output));
}

/** Runs the commands of a page. With `UPDATE_GOLDEN=1`, it writes each output that differs into the page instead of failing. */
export async function checkTranscript(file: string, scene: Scene): Promise<void> {
  const page = readFileSync(file, "utf8");
  const steps = readTranscript(page);
  const commands = steps.filter((step) => "text" in step);
  assert.ok(commands.length > 0, `${file} has no commands`);
  const keys = Object.keys({ ...scene.before, ...scene.instead, ...scene.exitCodes });
  const unused = keys.filter((key) => !commands.some(({ text }) => text.startsWith(key)));
  assert.deepEqual(unused, [], `${file} lacks these commands`);

  const changed: [Command, string][] = [];
  try {
    for (const step of steps) {
      if ("text" in step) {
        const output = await runCommand(step, scene);
        if (!matches(step.output, output, scene.varying)) changed.push([step, output]);
      } else {
        mkdirSync(dirname(join(scene.directory, step.name)), { recursive: true });
        writeFileSync(join(scene.directory, step.name), step.content);
      }
    }
  } finally {
    if (isUpdating()) writeFileSync(file, withOutputs(page, changed));
  }
  const report = changed.map(([{ text, output }, now]) => `$ ${text}\n--- shown\n${output}--- now\n${now}`);
  assert.ok(isUpdating() || changed.length === 0, `the output in ${file} has changed:\n${report.join("\n")}`);
}

const isUpdating = (): boolean => process.env["UPDATE_GOLDEN"] === "1";

async function runCommand(command: Command, scene: Scene): Promise<string> {
  const find = <T>(table: ByCommand<T> = {}): T | undefined =>
    Object.entries(table).find(([key]) => command.text.startsWith(key))?.[1];
  await find(scene.before)?.(command);
  const result = await (find(scene.instead) ?? scene.run)(command);
  const { output, exitCode } = result ?? { output: "", exitCode: 0 };
  const isExpected = exitCode === 0 || (exitCode !== undefined && exitCode === find(scene.exitCodes));
  assert.ok(isExpected, `$ ${command.text}\n${output}\nexit status ${exitCode}`);
  return output.trim() === "" ? "" : `${output.trimEnd().replaceAll(/ +$/gm, "")}\n`;
}

function withOutputs(page: string, outputs: readonly [Command, string][]): string {
  return outputs.reduceRight(
    (text, [{ start, end }, output]) => text.slice(0, start) + output + text.slice(end),
    page,
  );
}
