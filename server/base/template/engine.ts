import { isUtf8 } from "node:buffer";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { AppError, errnoOf, messageOf } from "../lib/errors.ts";
import { exceedsLimit, limits } from "../lib/limits.ts";
import type { Dialect } from "./dialect.ts";
import { templateError } from "./error.ts";
import { compileProgram, type Program } from "./program.ts";

/** The Handlebars templates of one directory. */
export type Templates = {
  /** What renders `<name>.hbs` as the file is now: the same function for as long as the file is the same. */
  compiled: (name: string) => Run;
  /** Renders `<name>.hbs`. Throws AppError `invalid` with the template's file and line when that cannot be done. */
  render: (name: string, view: object) => string;
  /** Like `compiled`, but the function runs the loops over the view's `nodes` in slices. */
  sliced: (name: string) => Program["renderInSlices"];
  /** Returns the names and strings in the expressions of `<name>.hbs`. */
  words: (name: string) => ReadonlySet<string>;
  /** Returns templates for validating one inventory. They read each file once, and their text is only a sample (program.ts). */
  sampled: () => Templates;
};

type Run = (view: object) => string;

type Compiled = {
  version: string;
  render: Run;
  sampler: () => Run;
  words: ReadonlySet<string>;
  renderInSlices: Program["renderInSlices"];
};

/**
 * Loads the templates of a directory. Each is compiled on first use and again when its file changes. An undefined
 * variable is an error, also in `{{#if}}` and `{{#each}}`, unless `dialect` allows it. Nothing is
 * escaped; templates quote with the helpers in quoting.ts. `shownAs` is the directory name in error messages.
 */
export function createTemplates(directory: string, shownAs = directory, dialect?: Dialect): Templates {
  return templatesFrom((name) => findTemplateFile(directory, name, shownAs), dialect);
}

/** `place` is the name in error messages, and `version` changes whenever the text does. */
type TemplateSource = { place: string; version: string; read: () => Buffer };

/** @throws AppError if the directory has no such template */
export function findTemplateFile(directory: string, name: string, shownAs = directory): TemplateSource {
  const [file, place] = [join(directory, `${name}.hbs`), join(shownAs, `${name}.hbs`)];
  return { place, version: versionOf(file, place), read: () => readFileSync(file) };
}

/** Works like `createTemplates`, for templates from any source. */
export function templatesFrom(find: (name: string) => TemplateSource, dialect?: Dialect): Templates {
  const cache = new Map<string, Compiled>();
  const load = (name: string): Compiled => {
    // No part begins with a dot, so none leads out of the directory.
    if (!/^[a-z0-9_][\w.@+-]*(?:\/[a-z0-9_][\w.@+-]*)*$/i.test(name))
      throw new AppError("invalid", `invalid template name: ${name}`);
    const { place, version, read } = find(name);
    let known = cache.get(name);
    if (known?.version !== version) {
      known = { version, ...compileTemplate(templateText(read(), place), place, dialect) };
      cache.set(name, known);
    }
    return known;
  };
  const templates: Templates = {
    compiled: (name) => load(name).render,
    render: (name, view) => load(name).render(view),
    sliced: (name) => load(name).renderInSlices,
    words: (name) => load(name).words,
    sampled: () => {
      const samples = new Map<string, Run>();
      const compiled = (name: string): Run => {
        const sample = samples.get(name) ?? sampleOf(name);
        samples.set(name, sample);
        return sample;
      };
      return { ...templates, compiled, render: (name, view) => compiled(name)(view) };
    },
  };
  const sampleOf = (name: string): Run => {
    try {
      return load(name).sampler();
    } catch (error) {
      return () => {
        throw error;
      };
    }
  };
  return templates;
}

/** Refuses other encodings, whose bytes would reach the node as replacement characters. */
export function templateText(bytes: Buffer, place: string): string {
  checkSize(bytes.length, place);
  if (!isUtf8(bytes))
    throw templateError("the template is not UTF-8; set a binary file as content instead", place);
  return bytes.toString();
}

/** Changes whenever the file does; an editor that writes a new file and renames it gives a new inode. */
function versionOf(file: string, place: string): string {
  let stats;
  try {
    stats = statSync(file, { bigint: true });
  } catch (error) {
    const reason = errnoOf(error) ?? messageOf(error);
    throw new AppError("environment", `cannot read the template ${place}: ${reason}`, { cause: error });
  }
  if (!stats.isFile())
    throw new AppError("environment", `cannot read the template ${place}: not a regular file`);
  checkSize(Number(stats.size), place);
  return `${stats.ino}:${stats.size}:${stats.mtimeNs}`;
}

function checkSize(bytes: number, place: string): void {
  if (bytes > limits.templateBytes)
    throw templateError(`the template ${exceedsLimit(limits.templateBytes, "bytes")}`, place);
}

/** Compiles the text of a template. `place` is its name in error messages. @throws AppError "invalid" */
export function compileTemplate(source: string, place: string, dialect?: Dialect): Omit<Compiled, "version"> {
  const fail = (error: unknown): never => {
    throw templateError(error, place);
  };
  const located = <Result>(work: () => Result): Result => {
    try {
      return work();
    } catch (error) {
      return fail(error);
    }
  };
  const program: Program = located(() => compileProgram(source, dialect));
  return {
    render: (view) => located(() => program.render(view)),
    sampler: () => {
      const sample = program.sampler();
      return (view) => located(() => sample(view));
    },
    words: program.words,
    renderInSlices: (view, wrap) => program.renderInSlices(view, wrap).catch(fail),
  };
}
