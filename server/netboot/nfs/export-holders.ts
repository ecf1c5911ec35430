// A directory can have the path of an export without having its files: an empty mount point, or the other head's directory.
import { existsSync, readFileSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { parseMountinfo } from "../../../common/mounts.ts";
import { isWithin } from "../../../common/paths.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { isOnSharedStorage } from "../../base/os/shared-storage.ts";
import type { Config } from "../../state/config/config.ts";
import { labOfConfig } from "../../state/config/test-head.ts";
import { ownExports } from "../../state/model/mounts.ts";
import type { Database } from "../../state/store/database.ts";
import { storedValue } from "../../state/store/stored-flag.ts";

/** The directory that a head finds at the path of an export. */
export type Sight = {
  /** The mount points on the way to the directory, the innermost last. */
  mounts: readonly string[];
  isShared: boolean;
  /** Equal on two heads that share a kernel and see the same directory. A missing directory has none. */
  identity?: string | undefined;
  /** Set if the administrator has accepted this directory in place of the former one. */
  isAccepted: boolean;
};

/** The sights of a head's exports, by path. */
export type Sights = Readonly<Record<string, Sight>>;

/** The mount point on which each holder has had a directory's files. A holder is the ID of a head, or `anyHead`. */
type Holders = Readonly<Record<string, string>>;

type Stored = { writer: string; writable: Record<string, Holders>; readOnly: Record<string, Holders> };

const anyHead = "shared";
const singleHead = "single";

export function acceptanceFile({ stateDirectory }: Pick<Config, "stateDirectory">): string {
  return join(stateDirectory, "accept-missing-exports");
}

function exportsIn(config: Config): ReturnType<typeof ownExports> {
  return config.nfs.backend === "none" ? [] : ownExports(config);
}

/** The heads of a lab have one disk. */
function isShared(config: Config, path: string): boolean {
  return labOfConfig(config.file) !== undefined || isOnSharedStorage(path);
}

/** Returns the writable exports that are not on storage for both heads. */
export function localExports(config: Config): string[] {
  return exportsIn(config).flatMap(({ path, access }) =>
    access === "rw" && !isShared(config, path) ? path : [],
  );
}

export async function surveyExports(config: Config): Promise<Sights> {
  const kernel = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  const sights: Record<string, Sight> = {};
  for (const { path } of exportsIn(config)) {
    // A file server that does not respond would block the head. The dot makes autofs mount the directory.
    const found = isShared(config, path) ? undefined : await stat(`${path}/.`).catch(() => undefined);
    const mounts = parseMountinfo(readFileSync("/proc/self/mountinfo", "utf8"))
      .filter((mount) => isWithin(mount.path, path) && mount.type !== "autofs")
      .map((mount) => mount.path);
    sights[path] = {
      mounts: [...new Set(["/", ...mounts])].toSorted(),
      isShared: isShared(config, path),
      identity: found && `${kernel} ${found.dev} ${found.ino}`,
      isAccepted: existsSync(acceptanceFile(config)),
    };
  }
  return sights;
}

/** Returns why a head's directory is a substitute, or undefined if it has the files. */
function objection(holders: Holders, head: string, { mounts, isShared: shared }: Sight): string | undefined {
  const mount = holders[head];
  if (shared && (mount ?? holders[anyHead]) !== undefined) return undefined;
  // A file system that is mounted below the former mount point is there on purpose.
  if (mount !== undefined)
    return mounts.some((each) => isWithin(mount, each))
      ? undefined
      : `needs the mount ${mount}, which is missing`;
  return anyHead in holders ? "is not mounted from its file server" : "has its files on another head";
}

function withHolder(holders: Holders, head: string, { mounts, isShared: shared }: Sight): Holders {
  const mount = mounts.at(-1) ?? "/";
  return shared ? { [anyHead]: mount } : { ...holders, [head]: mount };
}

/** Remembers in the database which heads have the files of each export, so that no head exports a substitute. */
export class ExportHolders {
  readonly #row: ReturnType<typeof storedValue<Stored>>;
  readonly #log: Log;
  #stored: Stored = { writer: singleHead, writable: {}, readOnly: {} };
  #saved = JSON.stringify(this.#stored);
  /** Why this head does not export a directory, by its path. */
  readonly leftOut = new Map<string, string>();

  constructor(database: Database, log: Log) {
    this.#row = storedValue(database, "export-holders");
    this.#log = log;
  }

  /** Decides what this head exports. `predecessor` is the ID of the other head, if that was active before. */
  async start(config: Config, self = singleHead, predecessor?: string): Promise<void> {
    const before = (await this.#row.load()) ?? this.#stored;
    this.#saved = JSON.stringify(before);
    // A head keeps its files when it becomes a member of a pair, or a single head again.
    const formerId = [before.writer, self].includes(singleHead) ? before.writer : self;
    const renamed = (holders: Holders): Holders =>
      Object.fromEntries(Object.entries(holders).map(([id, mount]) => [id === formerId ? self : id, mount]));
    const carried = (records: Stored["writable"]): Stored["writable"] =>
      Object.fromEntries(Object.entries(records).map(([path, holders]) => [path, renamed(holders)]));
    this.#stored = { writer: self, writable: carried(before.writable), readOnly: carried(before.readOnly) };
    for (const { path, records, holders, sight, reason } of await this.#judge(config, predecessor)) {
      if (reason === undefined || sight.isAccepted)
        records[path] = withHolder(reason === undefined ? holders : {}, self, sight);
      else {
        records[path] = holders;
        this.leftOut.set(path, `${path} ${reason}`);
      }
    }
    if (await this.#save()) rmSync(acceptanceFile(config), { force: true });
  }

  /** Returns true if the file system of a directory that was left out has been mounted since. */
  async hasReturned(config: Config): Promise<boolean> {
    const verdicts = this.leftOut.size === 0 ? [] : await this.#judge(config);
    return verdicts.some(({ path, reason }) => this.leftOut.has(path) && reason === undefined);
  }

  /** Records what the active head and the standby see of the writable exports of the next configuration. */
  async learn(config: Config, other: string, theirs: Sights = {}): Promise<void> {
    const ours = await surveyExports(config);
    const { writer: self, writable } = this.#stored;
    for (const { path } of exportsIn(config).filter(({ access }) => access === "rw")) {
      const [own, their] = [ours[path] as Sight, theirs[path]];
      const exists = own.isShared || own.identity !== undefined;
      let holders = writable[path] ?? (exists ? { [self]: "/" } : their?.identity && { [other]: "/" });
      if (!holders) continue;
      const isSame = own.identity !== undefined && own.identity === their?.identity;
      const views = [[self, own] as const, ...(their === undefined ? [] : [[other, their] as const])];
      const known = holders;
      const having = views.filter(([head, sight]) => objection(known, head, sight) === undefined);
      for (const [head, sight] of isSame && having.length > 0 ? views : having)
        if (sight.isShared || !(anyHead in holders)) holders = withHolder(holders, head, sight);
      writable[path] = holders;
    }
    await this.#save();
  }

  /** Returns the writable exports that this head has, and that the other head would leave out with a configuration. */
  lostTo(config: Config, other: string, theirs: Sights = {}): string[] {
    return exportsIn(config).flatMap(({ path, access }) => {
      const [holders, sight] = [this.#stored.writable[path], theirs[path]];
      if (access === "ro" || holders === undefined || this.leftOut.has(path) || sight?.isAccepted === true)
        return [];
      // A standby that has not reported the directory gets the benefit of the doubt only if it has had the files.
      const isLost = sight
        ? objection(holders, other, sight) !== undefined
        : !(other in holders || anyHead in holders);
      return isLost ? path : [];
    });
  }

  async #judge(config: Config, predecessor?: string) {
    const sights = await surveyExports(config);
    const { writer: self, writable, readOnly } = this.#stored;
    return exportsIn(config).map(({ path, access }) => {
      const found = sights[path] as Sight;
      // Each head may have its own copy of a read-only directory.
      const [records, sight] =
        access === "rw" ? [writable, found] : [readOnly, { ...found, isShared: false }];
      // Without a record, nodes have last seen the directory of the head that was active before.
      const first = found.isShared ? self : (predecessor ?? self);
      const holders =
        access === "rw" ? (records[path] ?? { [first]: "/" }) : { [self]: "/", ...records[path] };
      return { path, records, holders, sight, reason: objection(holders, self, sight) };
    });
  }

  /** A full disk must not keep the head from serving. Returns false then. */
  async #save(): Promise<boolean> {
    const text = JSON.stringify(this.#stored);
    try {
      if (text !== this.#saved) await this.#row.save(this.#stored);
      this.#saved = text;
      return true;
    } catch (error) {
      this.#log.warn({ error: messageOf(error) }, "cannot record which head has the files of the exports");
      return false;
    }
  }
}
