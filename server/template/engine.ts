import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import Handlebars from "handlebars";
import { AppError, errnoOf, messageOf } from "../lib/errors.ts";
import { templateFault } from "./fault.ts";
import { helpers } from "./quoting.ts";
import { strictProgram, text } from "./strict-program.ts";

/** The Handlebars templates of one directory. */
export type Templates = {
  /** What renders `<name>.hbs` as the file is now: the same function for as long as the file is the same. */
  compiled: (name: string) => Run;
  /** Renders `<name>.hbs`. Throws AppError `invalid` with the template's file and line when that cannot be done. */
  render: (name: string, view: object) => string;
};

type Run = (view: object) => string;

type Compiled = { version: string; run: Run };

/**
 * Loads the templates of a directory. Each is compiled on first use and again when its file changes. An undefined
 * variable is an error, also in `{{#if}}` and `{{#each}}`, so views use `null` or `false` for absent values. Nothing is
 * escaped; templates quote with the helpers in quoting.ts. `shownAs` is the directory name in error messages.
 */
export function createTemplates(directory: string, shownAs = directory): Templates {
  const cache = new Map<string, Compiled>();
  const compiled = (name: string): Run => {
    // No part begins with a dot, so none leads out of the directory.
    if (!/^[a-z0-9_][\w.@+-]*(?:\/[a-z0-9_][\w.@+-]*)*$/i.test(name))
      throw new AppError("invalid", `invalid template name: ${name}`);
    const file = join(directory, `${name}.hbs`);
    const place = join(shownAs, `${name}.hbs`);
    const version = versionOf(file, place);
    let known = cache.get(name);
    if (known?.version !== version) {
      known = { version, run: compile(readFileSync(file, "utf8"), place) };
      cache.set(name, known);
    }
    return known.run;
  };
  return { compiled, render: (name, view) => compiled(name)(view) };
}

/** Changes whenever the file does; an editor that writes a new file and renames it gives a new inode. */
function versionOf(file: string, place: string): string {
  try {
    const { ino, size, mtimeNs } = statSync(file, { bigint: true });
    return `${ino}:${size}:${mtimeNs}`;
  } catch (error) {
    const reason = errnoOf(error) ?? messageOf(error);
    throw new AppError("environment", `cannot read the template ${place}: ${reason}`, { cause: error });
  }
}

function compile(source: string, place: string): Run {
  const located = <Result>(work: () => Result): Result => {
    try {
      return work();
    } catch (error) {
      throw templateFault(error, place);
    }
  };
  const run = located(() => Handlebars.compile<object>(strictProgram(source), compileOptions));
  return (view) => located(() => run(view, { helpers: allHelpers }));
}

const allHelpers = { ...helpers, text };

const compileOptions = {
  strict: true,
  noEscape: true,
  knownHelpersOnly: true,
  knownHelpers: Object.fromEntries(Object.keys(allHelpers).map((name) => [name, true])) as KnownHelpers,
};
