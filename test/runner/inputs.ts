import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { lastPassesFile } from "./last-passes.ts";

/** The files of a checkout with git's hashes of their contents, including uncommitted changes. */
export type Sources = ReadonlyMap<string, string>;

/** Returns the checkout's sources, or undefined outside a git checkout. */
export function readSources(checkout: string): Sources | undefined {
  const git = (words: string, input = ""): string[] =>
    execFileSync("git", words.split(" "), { cwd: checkout, input, maxBuffer: Infinity, stdio: "pipe" })
      .toString()
      .split(words.includes("-z") ? "\0" : "\n")
      .filter((line) => line !== "");
  try {
    const sources = new Map<string, string>();
    for (const line of git("ls-files -z --stage"))
      sources.set(line.slice(line.indexOf("\t") + 1), line.split(" ")[1] ?? "");
    const changed = git("ls-files -z --modified --others --exclude-standard");
    for (const file of changed) sources.delete(file);
    const present = changed.filter((file) => existsSync(join(checkout, file)));
    const hashes = present.length === 0 ? [] : git("hash-object --stdin-paths", present.join("\n"));
    for (const [at, file] of present.entries()) sources.set(file, hashes[at] ?? "");
    // The runner writes this file itself, which must not make it repeat the tests that have passed.
    sources.delete(lastPassesFile);
    return sources;
  } catch {
    return undefined;
  }
}

const isTestOrPage = (file: string): boolean => file.startsWith("test/") || file.endsWith(".md");

export const digestOf = (pairs: readonly (readonly unknown[])[]): string =>
  createHash("sha256").update(pairs.map(String).toSorted().join("\n")).digest("hex").slice(0, 16);

/** Reading every test file for every job would be slow, so the names are kept by the file's path and hash. */
const namedFiles = new Map<string, readonly string[]>();

/** Returns the tests' files and the pages that `file` names. A name that is not a path stands for every file of that name. */
function namedBy(file: string, sources: Sources, checkout: string): readonly string[] {
  const key = `${file} ${sources.get(file)}`;
  const known = namedFiles.get(key);
  if (known !== undefined) return known;
  const text = file.endsWith(".ts") ? readFileSync(join(checkout, file), "utf8") : "";
  const named = [...new Set(text.match(/[\w./*-]+\.(?:ts|md)\b/g))].flatMap((name) => {
    const path = [join(dirname(file), name), name].find((candidate) => sources.has(candidate));
    if (path !== undefined) return [path];
    const all = [...sources.keys()];
    if (name.endsWith("*.md")) return all.filter((other) => other.endsWith(".md"));
    return all.filter((other) => basename(other) === basename(name));
  });
  namedFiles.set(key, named.filter(isTestOrPage));
  return named.filter(isTestOrPage);
}

/**
 * Returns these test files, and the modules and pages that they name, directly or through another module that `isFollowed` accepts.
 * Only comments name other test files.
 */
export function modulesOf(
  files: readonly string[],
  sources: Sources,
  checkout: string,
  isFollowed: (module: string) => boolean = () => true,
): string[] {
  const named = new Set(files);
  for (const file of named)
    for (const next of namedBy(file, sources, checkout))
      if (!next.endsWith(".test.ts") && isFollowed(next)) named.add(next);
  return [...named];
}

/**
 * Returns a digest of the settings and files that the result of a job depends on, so that the repair of one test does not repeat hours of others.
 * A test that boots or runs real clients depends on the product, on the modules and pages that it names, directly or through another module,
 * and on all files under `test/` that are not modules. Static checks and unit tests read the whole tree, so they depend on every file.
 */
export function inputDigest(
  jobName: string,
  sources: Sources,
  checkout: string,
  env: NodeJS.ProcessEnv,
): string {
  // A run that has timed out can continue with longer limits.
  const settings = Object.entries(env).filter(([name]) => /^PROVISION_(?!TEST_TIME_FACTOR$)/.test(name));
  if (!sources.has(jobName) || jobName.startsWith("test/unit/")) return digestOf([...sources, ...settings]);
  const named = new Set(modulesOf([jobName], sources, checkout));
  const isInput = (file: string): boolean =>
    named.has(file) || !isTestOrPage(file) || !/\.(?:ts|md)$/.test(file);
  return digestOf([...[...sources].filter(([file]) => isInput(file)), ...settings]);
}
