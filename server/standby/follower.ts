import type { Lease } from "../state/model/node.ts";
import { pause } from "../base/os/timers.ts";
import { type Checksums, checksumsOf, differingTables } from "../state/store/checksums.ts";
import { DatabaseCopy, removeDatabase } from "../state/store/replication.ts";
import { databaseFile } from "../state/store/state-files.ts";
import type { Write } from "../state/store/statements.ts";
import { type Entry, EtcdError } from "./etcd-client.ts";
import { keys, numbered, valueBytes } from "./keys.ts";
import { LeaseCopy } from "./lease-copy.ts";
import { LogDecoder } from "./log-format.ts";
import {
  downloadDatabase,
  downloadLeases,
  OutdatedError,
  parseSnapshot,
  type Snapshot,
  type Storage,
} from "./snapshot.ts";

/** A head's view of the log. The follower builds it, and the publisher continues it after a takeover. */
export type LogState = {
  snapshot: Snapshot | undefined;
  /** The number of the next entry. */
  next: number;
  /** The size of the entries that this head has read or written since the snapshot. */
  bytes: number;
  leases: LeaseCopy;
};

/** The number of entries in one request: `few` unless the previous ones were small. */
const pageEntries = { few: 8, many: 32 } as const;

const pollMs = 50;

/** Keeps a copy of the committed state: the snapshot, and every complete change in the log after it. */
export class Follower {
  readonly state: LogState;
  /** A migration of the copy that this version of Provision does not know. Only a new epoch changes the schema. */
  unknownMigration: string | undefined;
  readonly #storage: Storage;
  readonly #decoder = new LogDecoder();
  readonly #closing = new AbortController();
  #copy: DatabaseCopy | undefined;
  #stateDirectory = "";
  #outdated: string | undefined;
  /** The writes since the start of the current comparison. */
  #recorded: { number: number; writes: readonly Write[] }[] | undefined;
  /** The revision of the last entry that was applied. */
  #lastRevision: number | undefined;

  private constructor(storage: Storage, snapshot: Snapshot, leases: readonly Lease[]) {
    this.#storage = storage;
    this.state = { snapshot, next: snapshot.from, bytes: 0, leases: new LeaseCopy(leases) };
  }

  /**
   * Reads the committed state and replaces the local database with it. The local database is never reused, because it
   * may hold writes that no majority has. Without `stateDirectory`, only the leases are read.
   */
  static async load(
    storage: Storage,
    snapshot: Snapshot,
    {
      stateDirectory,
      signal,
      beforeReplacing,
    }: { stateDirectory?: string; signal: AbortSignal; beforeReplacing?: () => void },
  ): Promise<Follower> {
    const follower = new Follower(storage, snapshot, await downloadLeases(storage, snapshot, signal));
    if (stateDirectory === undefined) await follower.catchUp(signal);
    else await follower.#loadDatabase(snapshot, stateDirectory, signal, beforeReplacing);
    return follower;
  }

  /**
   * Applies every entry that was committed before the call.
   * @throws EtcdError, after which it can be called again. After any other error the follower must be closed.
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    for (let count: number = pageEntries.few; ;) {
      const entries = await this.#read(count, signal).catch((error: unknown) => {
        // The entries may be much larger than the previous ones, so that the request has timed out.
        if (count === pageEntries.few || !(error instanceof EtcdError)) throw error;
        return this.#read((count = pageEntries.few), signal);
      });
      if (this.#copy?.isUntouched() === false) this.outdate("another program has changed the database file");
      if (this.#outdated !== undefined) throw new OutdatedError(this.#outdated);
      for (const entry of entries) this.#apply(entry);
      if (entries.length < count) return this.#copy?.flushInBackground();
      count = entries.every(({ value }) => value.length < valueBytes / 8)
        ? pageEntries.many
        : pageEntries.few;
    }
  }

  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Makes the next `catchUp` throw an OutdatedError. */
  outdate(reason: string): void {
    this.#outdated = reason;
  }

  /**
   * Returns the tables that differ from the active head's, or undefined if `ask` has no checksums. Neither head pauses: a scratch copy
   * is made first, and then gets exactly the writes that the active head's checksums include. `catchUp` must run meanwhile.
   */
  async compare(ask: (signal: AbortSignal) => Promise<Checksums | undefined>): Promise<string[] | undefined> {
    const [copy, { closed }] = [this.#copy, this];
    if (copy === undefined) return undefined;
    const scratch = `${databaseFile(this.#stateDirectory)}.comparing`;
    const recorded = (this.#recorded = [] as { number: number; writes: readonly Write[] }[]);
    try {
      removeDatabase(scratch);
      await copy.copyTo(scratch);
      const theirs = await ask(closed);
      if (theirs === undefined) return undefined;
      while (copy.number < theirs.writes && !closed.aborted) await pause(pollMs, closed);
      closed.throwIfAborted();
      const replay = new DatabaseCopy(scratch);
      try {
        for (const { number, writes } of recorded) if (number <= theirs.writes) replay.apply(number, writes);
      } finally {
        replay.close();
      }
      const own = await checksumsOf(scratch);
      // The numbers differ if a restore has replaced the active head's database meanwhile.
      return own.writes === theirs.writes ? differingTables(own, theirs) : undefined;
    } finally {
      this.#recorded = undefined;
      removeDatabase(scratch);
    }
  }

  close(): void {
    this.#closing.abort();
    this.#copy?.close();
  }

  async #loadDatabase(
    snapshot: Snapshot,
    stateDirectory: string,
    signal: AbortSignal,
    beforeReplacing?: () => void,
  ): Promise<void> {
    const draft = `${databaseFile(stateDirectory)}.loading`;
    this.#stateDirectory = stateDirectory;
    removeDatabase(draft);
    try {
      await downloadDatabase(this.#storage, snapshot, draft, signal);
      this.#copy = new DatabaseCopy(draft);
      this.unknownMigration = this.#copy.unknownMigration();
      await this.catchUp(signal);
      this.#copy = this.#copy.install(stateDirectory, beforeReplacing);
    } catch (error) {
      this.close();
      removeDatabase(draft);
      throw error;
    }
  }

  async #read(count: number, signal: AbortSignal): Promise<Entry[]> {
    const { state } = this;
    const { next } = state;
    const run = [
      { get: { key: keys.snapshot } },
      { get: { key: numbered(keys.log, next - 1) }, keysOnly: true },
      { get: { key: numbered(keys.log, next), end: numbered(keys.log, next + count) } },
    ];
    const [current, [last] = [], entries = []] = (await this.#storage.etcd.transact({ run }, signal)).results;
    const snapshot = parseSnapshot(current);
    if (snapshot === undefined || snapshot.epoch !== state.snapshot?.epoch)
      throw new OutdatedError("the database was migrated or restored");
    if (next < snapshot.from && entries.length === 0) throw new OutdatedError("the log was trimmed");
    // etcd loses entries if the disks of two members drop flushed data, or are reset to an earlier state.
    if (next > snapshot.from && last?.revision !== this.#lastRevision)
      throw new OutdatedError("the log was rewound");
    if (snapshot.id !== state.snapshot.id) state.bytes = 0;
    state.snapshot = snapshot;
    return entries;
  }

  #apply({ key, value, revision }: Entry): void {
    const { state } = this;
    if (key !== numbered(keys.log, state.next)) throw new OutdatedError("the log was trimmed");
    for (const change of this.#decoder.decode(this.#storage.cipher.decrypt(key, value))) {
      if ("leases" in change) state.leases.update(change.leases);
      else {
        this.#copy?.apply(change.number, change.writes);
        this.#recorded?.push(change);
      }
    }
    state.next += 1;
    state.bytes += value.length;
    this.#lastRevision = revision;
  }
}
