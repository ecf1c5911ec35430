import { spawnSync } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { z } from "zod";
import { AppError, errnoOf, messageOf } from "../../base/lib/errors.ts";
import { fileState, makeDirectory, removeFile, removeIfEmpty, writeState } from "./files.ts";
import type { SystemRoot } from "./system-root.ts";

/** Holds the manifest. It is outside the state directory, which administrators move, restore and delete. */
export const recordsDirectory = "/var/lib/provision-install";

const manifestFile = `${recordsDirectory}/manifest.json`;

const formatVersion = 1;

const absolutePath = z.string().startsWith("/");

const stateSchema = z.discriminatedUnion("type", [
  z.object({ type: z.literal("file"), content: z.base64(), mode: z.int() }),
  z.object({ type: z.literal("link"), target: z.string() }),
]);

const entrySchema = z.discriminatedUnion("type", [
  z.object({
    type: z.literal("file"),
    feature: z.string(),
    path: absolutePath,
    /** What Provision wrote. During an update, the old state and then the new one. */
    written: z.array(stateSchema).min(1),
    /** The file that was there before: where it is kept, and a digest of its state. */
    original: z.object({ path: absolutePath, digest: z.string() }).optional(),
  }),
  z.object({ type: z.literal("directory"), feature: z.string(), path: absolutePath }),
  z.object({
    type: z.literal("group"),
    feature: z.string(),
    name: z.string(),
    /** Digest of /etc/group before the group was added. */
    digest: z.string(),
    /** The backup files of the group database that existed then. */
    backups: z.array(absolutePath),
  }),
]);

const manifestSchema = z.object({
  version: z.literal(formatVersion),
  /** Directories that were created to hold the records directory. */
  parents: z.array(absolutePath),
  entries: z.array(entrySchema),
});

/** A change that has been made or is about to be made. */
export type Entry = z.infer<typeof entrySchema>;
export type FileEntry = Extract<Entry, { type: "file" }>;
export type DirectoryEntry = Extract<Entry, { type: "directory" }>;
export type GroupEntry = Extract<Entry, { type: "group" }>;

/** The record of all changes to a system. Opening it locks out other installers. A read-only manifest changes in memory only. */
export class Manifest {
  entries: Entry[] = [];
  readonly #root: SystemRoot;
  readonly #lock: number | undefined;
  #parents: string[] = [];

  constructor(root: SystemRoot, { readOnly }: { readOnly: boolean }) {
    this.#root = root;
    if (!readOnly) {
      const missing = root.missingDirectories(recordsDirectory);
      this.#parents = missing.slice(0, -1);
      // The manifest contains the files that Provision wrote, and those can contain keys.
      for (const path of missing) makeDirectory(root.locate(path), path === missing.at(-1) ? 0o700 : 0o755);
      this.#lock = lock(root.follow(recordsDirectory));
    }
    try {
      const stored = read(root.locate(manifestFile));
      this.entries = stored?.entries ?? [];
      this.#parents = stored?.parents ?? this.#parents;
    } catch (error) {
      if (this.#lock !== undefined) closeSync(this.#lock);
      throw error;
    }
  }

  add(entry: Entry): void {
    this.entries.push(entry);
    this.save();
  }

  remove(entry: Entry): void {
    this.entries = this.entries.filter((other) => other !== entry);
    this.save();
  }

  save(): void {
    if (this.#lock === undefined) return;
    const stored = { version: formatVersion, parents: this.#parents, entries: this.entries };
    writeState(
      this.#root.locate(manifestFile),
      fileState(`${JSON.stringify(stored, undefined, 2)}\n`, 0o600),
    );
  }

  /** Releases the lock. A manifest without entries is deleted. */
  close(): void {
    if (this.#lock === undefined) return;
    try {
      if (this.entries.length > 0) return;
      removeFile(this.#root.locate(manifestFile));
      for (const path of [recordsDirectory, ...this.#parents.toReversed()])
        removeIfEmpty(this.#root.locate(path));
    } finally {
      closeSync(this.#lock);
    }
  }
}

/** Takes a lock that lasts until the returned descriptor is closed or the process exits. */
function lock(directory: string): number {
  const descriptor = openSync(directory, "r");
  const { status, error } = spawnSync("flock", ["--nonblock", "0"], {
    stdio: [descriptor, "ignore", "ignore"],
  });
  if (status === 0) return descriptor;
  closeSync(descriptor);
  if (error !== undefined) throw new AppError("environment", `cannot run flock: ${error.message}`);
  throw new AppError("unavailable", "another provision install or uninstall is running", {
    hint: "wait for it to finish",
  });
}

function read(file: string): z.infer<typeof manifestSchema> | undefined {
  let value: unknown;
  try {
    value = JSON.parse(readFileSync(file, "utf8"));
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return undefined;
    if (!(error instanceof SyntaxError)) throw error;
    throw damaged(file, messageOf(error));
  }
  const version = z.object({ version: z.int() }).safeParse(value).data?.version ?? 0;
  if (version > formatVersion) {
    throw new AppError(
      "conflict",
      `${file} has format ${version}, but this version of Provision reads only format ${formatVersion}`,
      { hint: "uninstall with the newer version first" },
    );
  }
  const parsed = manifestSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw damaged(file, z.prettifyError(parsed.error).replaceAll(/\s+/g, " "));
}

function damaged(file: string, reason: string): AppError {
  return new AppError("conflict", `the manifest ${file} is damaged: ${reason}`, {
    hint: "restore it from a backup; or move each FILE.pre_provision back to FILE and delete the manifest",
  });
}
