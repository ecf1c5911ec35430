import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { AppError } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { findProgram } from "../../base/os/processes.ts";
import { copyFile, moveFile, removeFile } from "./files.ts";
import type { GroupEntry } from "./manifest.ts";
import { cleanUpOriginal, prepareOriginal, storedOriginalPath } from "./originals.ts";
import type { Session } from "./session.ts";
import type { SystemRoot } from "./system-root.ts";

const groupFile = "/etc/group";

/** groupadd and groupdel overwrite these with the previous database. */
const backupFiles = ["/etc/group-", "/etc/gshadow-"];

/** Creates a system group unless it exists. A tree without a group database gets none. */
export async function installGroup(session: Session, feature: string, name: string): Promise<void> {
  const { root, manifest } = session;
  if (!root.exists(groupFile) || membersOf(root, name) !== undefined) return;
  // The group can also come from LDAP.
  if (root.isThisMachine && !(await execa("getent", ["group", name], { reject: false })).failed) return;
  const backups = backupFiles.filter((path) => root.exists(path));
  manifest.entries = manifest.entries.filter((entry) => entry.type !== "group" || entry.name !== name);
  manifest.add({ type: "group", feature, name, digest: databaseDigest(root), backups });
  if (!session.dryRun) {
    for (const path of backups) copyFile(root.locate(path), prepareOriginal(root, copyOf(path, name)));
    const failure = await runTool(root, "groupadd", ["--system", name]);
    if (failure !== undefined)
      throw new AppError("environment", `cannot create the group ${name}: ${failure}`);
  }
  session.report({ action: "create", type: "group", name });
}

/** Removes a group. Its members count as data: with members, it stays in the manifest unless `purge` is set. */
export async function undoGroup(session: Session, entry: GroupEntry, purge: boolean): Promise<void> {
  const { root } = session;
  const { name } = entry;
  const members = membersOf(root, name);
  let reason: string | undefined;
  if (members !== undefined) {
    if (members !== "" && !purge) reason = `it has members (${members})`;
    else if (!session.dryRun) reason = await runTool(root, "groupdel", [name]);
    session.report(
      reason === undefined
        ? { action: "remove", type: "group", name }
        : { action: "keep", type: "group", name, reason },
    );
  }
  if (!session.dryRun) restoreBackups(root, entry);
  if (reason === undefined) session.manifest.remove(entry);
}

/** Restores the backup files if the database is as it was before. Otherwise the saved copies are outdated. */
function restoreBackups(root: SystemRoot, entry: GroupEntry): void {
  const isUnchanged = databaseDigest(root) === entry.digest;
  for (const path of backupFiles) {
    const copy = copyOf(path, entry.name);
    if (isUnchanged && root.exists(copy)) moveFile(root.locate(copy), root.locate(path));
    else if (isUnchanged && !entry.backups.includes(path)) removeFile(root.locate(path));
    removeFile(root.locate(copy));
    cleanUpOriginal(root, copy);
  }
}

function copyOf(path: string, group: string): string {
  return storedOriginalPath(`${path}.${group}`);
}

function readDatabase(root: SystemRoot): string {
  return root.exists(groupFile) ? readFileSync(root.follow(groupFile), "utf8") : "";
}

function databaseDigest(root: SystemRoot): string {
  return createHash("sha256").update(readDatabase(root)).digest("hex");
}

/** Returns the comma-separated members of a local group, or undefined if it does not exist. */
function membersOf(root: SystemRoot, name: string): string | undefined {
  const line = readDatabase(root)
    .split("\n")
    .find((each) => each.startsWith(`${name}:`));
  return line === undefined ? undefined : (line.split(":")[3] ?? "");
}

/** Returns the error message if the program fails. */
async function runTool(
  root: SystemRoot,
  program: string,
  args: readonly string[],
): Promise<string | undefined> {
  const prefix = root.isThisMachine ? [] : ["--prefix", root.directory];
  const result = await execa(findProgram(program, "") ?? program, [...prefix, ...args], { reject: false });
  return result.failed ? result.stderr || (result.shortMessage ?? `${program} failed`) : undefined;
}
