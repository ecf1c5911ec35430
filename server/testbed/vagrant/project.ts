import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { replaceWith } from "../../base/os/files.ts";
import { provisionCommand, vagrantDirectory } from "../../paths.ts";

/** A file of a Vagrant project, by its path in the project's directory. */
export type ProjectFile = {
  path: string;
  content: string;
  mode: number;
  change: "create" | "replace" | "unchanged";
};

const defaultClusterFile = "cluster.yaml";
const supportDirectory = "provision";

/**
 * Returns the files of a project: copies of those in vagrant/. A cluster file inside `directory` is used in place; any
 * other is copied. Without one, an existing cluster.yaml is kept.
 */
export function projectFiles(
  directory: string,
  cluster: { file: string; text: string } | undefined,
): ProjectFile[] {
  const inPlace = cluster === undefined ? undefined : pathInside(directory, cluster.file);
  const support = readdirSync(path.join(vagrantDirectory, supportDirectory)).map(
    (name) => `${supportDirectory}/${name}`,
  );
  const vagrantfile = shipped("Vagrantfile").replace(`"${defaultClusterFile}"`, () =>
    rubyString(inPlace ?? defaultClusterFile),
  );
  const files = [
    { path: "Vagrantfile", content: vagrantfile, mode: 0o644 },
    ...support.map((name) => ({ path: name, content: shipped(name), mode: 0o644 })),
  ];
  if (cluster === undefined && !existsSync(path.join(directory, defaultClusterFile))) {
    files.push({ path: defaultClusterFile, content: shipped(defaultClusterFile), mode: 0o644 });
  } else if (cluster !== undefined && inPlace === undefined) {
    // An export can contain secrets, so the copy is no more readable than the original.
    const mode = cluster.file === "-" ? 0o600 : (statSync(cluster.file).mode & 0o644) | 0o600;
    files.push({ path: defaultClusterFile, content: cluster.text, mode });
  }
  return files.map((file) =>
    Object.assign(file, { change: changeOf(path.join(directory, file.path), file.content) }),
  );
}

export function writeProject(directory: string, files: readonly ProjectFile[]): void {
  // Lets the Vagrantfile find this installation if it is not in PATH.
  const pointer = { path: ".vagrant/provision-command", content: `${provisionCommand}\n`, mode: 0o644 };
  for (const file of [...files.filter(({ change }) => change !== "unchanged"), pointer]) {
    const target = path.join(directory, file.path);
    try {
      mkdirSync(path.dirname(target), { recursive: true });
      replaceWith(target, (draft) => writeFileSync(draft, file.content, { mode: file.mode, flag: "wx" }));
    } catch (error) {
      throw new AppError("environment", `cannot write ${target}: ${messageOf(error)}`, { cause: error });
    }
  }
}

function shipped(name: string): string {
  return readFileSync(path.join(vagrantDirectory, name), "utf8");
}

function changeOf(target: string, content: string): ProjectFile["change"] {
  if (!existsSync(target)) return "create";
  return statSync(target).isFile() && readFileSync(target, "utf8") === content ? "unchanged" : "replace";
}

function pathInside(directory: string, file: string): string | undefined {
  if (file === "-" || !existsSync(directory) || !statSync(file).isFile()) return undefined;
  const relative = path.relative(realpathSync(directory), realpathSync(file));
  return relative.startsWith("../") ? undefined : relative;
}

/** A JSON string is a Ruby string, except that `#` can start an interpolation. */
function rubyString(text: string): string {
  return JSON.stringify(text).replaceAll("#", String.raw`\#`);
}
