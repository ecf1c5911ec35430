import {
  chmodSync,
  constants,
  copyFileSync,
  cpSync,
  lstatSync,
  mkdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { editImageScript } from "../paths.ts";
import type { DerivedDefinition, Repository } from "./derived-definition.ts";
import { sharedPlace } from "./inside.ts";
import { entriesBelow } from "./walk.ts";

/** Location of the definition's directory inside the sandbox. */
export const sharedDefinition = `${sharedPlace}/definition`;

/** Creates `shared` with images/edit.sh and the files that it reads. */
export function writeDeriveInputs(shared: string, name: string, definition: DerivedDefinition): void {
  const { directory, files, script } = definition;
  const write = (file: string, content: string | Buffer): void => {
    mkdirSync(path.dirname(path.join(shared, file)), { recursive: true });
    writeFileSync(path.join(shared, file), content);
  };
  const writeLines = (file: string, lines: readonly string[]): void =>
    write(file, lines.map((line) => `${line}\n`).join(""));
  mkdirSync(shared);
  copyFileSync(editImageScript, path.join(shared, "edit.sh"));
  writeLines("components", definition.components);
  writeLines("drivers", definition.drivers);
  for (const [index, repository] of definition.repositories.entries()) {
    for (const [file, content] of repositoryFiles(`${name}-${index + 1}`, repository, directory))
      write(`apt/${file}`, content);
  }
  writeLines(
    "packages",
    definition.packages.map((entry) =>
      directory !== undefined && entry.endsWith(".deb")
        ? `${sharedDefinition}/${realEntry(directory, entry)}`
        : entry,
    ),
  );
  if (directory !== undefined) {
    const copy = path.join(shared, "definition");
    cpSync(realpathSync(directory), copy, {
      recursive: true,
      verbatimSymlinks: true,
      mode: constants.COPYFILE_FICLONE,
    });
    if (files !== undefined)
      symlinkSync(`definition/${realEntry(directory, files)}`, path.join(shared, "files"));
    if (script !== undefined) {
      write("script", realEntry(directory, script));
      chmodSync(path.join(copy, realEntry(directory, script)), 0o755);
    }
  }
  normalizeModes(shared);
}

/** Returns the path of an entry relative to the definition's directory, without symbolic links. */
function realEntry(directory: string, entry: string): string {
  return path.relative(realpathSync(directory), realpathSync(path.resolve(directory, entry)));
}

/** Returns a repository's files, relative to /etc/apt (sources.list(5)). Its key is trusted for no other repository. */
function repositoryFiles(
  id: string,
  { url, suite, components, key }: Repository,
  directory = "",
): [file: string, content: string | Buffer][] {
  const isLocal = url.startsWith("./");
  const keyFile = `keyrings/provision-${id}.${key?.armored === true ? "asc" : "gpg"}`;
  const lines = [
    "Types: deb",
    `URIs: ${isLocal ? encodeURI(`file:${sharedDefinition}/${realEntry(directory, url)}`) : url}`,
    `Suites: ${suite}`,
    ...(components.length === 0 ? [] : [`Components: ${components.join(" ")}`]),
    ...(key === undefined ? [] : [`Signed-By: /etc/apt/${keyFile}`]),
  ];
  // edit.sh deletes the sources of local repositories, which exist only during the build.
  const sources = `sources.list.d/provision-${isLocal ? "build" : "image"}-${id}.sources`;
  const files: [string, string | Buffer][] = [[sources, `${lines.join("\n")}\n`]];
  return key === undefined ? files : [...files, [keyFile, key.bytes]];
}

/** Modes in the image must not depend on the umask, and APT reads repositories as an unprivileged user. */
function normalizeModes(root: string): void {
  chmodSync(root, 0o755);
  for (const { name, directory } of entriesBelow(root)) {
    const place = path.join(root, name);
    const stat = lstatSync(place);
    if (!stat.isSymbolicLink()) chmodSync(place, directory || (stat.mode & 0o100) !== 0 ? 0o755 : 0o644);
  }
}
