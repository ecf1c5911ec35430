import { chownSync, cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { BootLab } from "../lab/boot-lab.ts";

/** The user who runs the scripts. Nodes need no account for it. */
export const uid = 2001;

/** The scripts' directory on the nodes. */
export const tools = "/shared/same-files";

/** Puts rounds.sh, lines.sh, cases.sh, tree.sh and the program of hold-file.c into the lab's shared directory. */
export async function installSameFiles({ paths }: BootLab): Promise<void> {
  const directory = join(paths.shared, "same-files");
  cpSync(join(import.meta.dirname, "same-files"), directory, { recursive: true });
  await execa("cc", ["-O2", "-static", "-s", "-o", "hold-file", "hold-file.c"], { cwd: directory });
}

/** Creates a directory that only the user can enter, like a home directory. The nodes' root is squashed and cannot. */
export function createPrivateDirectory(path: string): void {
  mkdirSync(path, { mode: 0o700 });
  chownSync(path, uid, uid);
}

/** Returns a line for root's shell on a node that runs a bash script as the user. */
export function asUserIn(directory: string, script: string): string {
  const quoted = `cd ${directory} || exit; ${script}`.replaceAll("'", String.raw`'\''`);
  return `setpriv --reuid ${uid} --regid ${uid} --clear-groups bash -c '${quoted}' 2>&1`;
}
