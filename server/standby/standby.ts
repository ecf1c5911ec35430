import { mkdirSync } from "node:fs";
import { removeTreeSync } from "../../common/remove-tree.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { pause } from "../base/os/timers.ts";
import { createReplacedDirectory, moveDatabaseAside } from "../state/store/backups/replaced.ts";
import { explainFailure } from "../state/store/database-errors.ts";
import { LeaseLog } from "../state/store/leases/lease-log.ts";
import { backupDirectory, databaseFile, markerFile } from "../state/store/state-files.ts";
import type { Election, Victory } from "./election.ts";
import { EtcdError } from "./etcd-client.ts";
import { Follower, type LogState } from "./follower.ts";
import { keys } from "./keys.ts";
import { LeaseCopy } from "./lease-copy.ts";
import type { ReadGate } from "./quiet-mode.ts";
import { OutdatedError, parseSnapshot, type Snapshot, type Storage } from "./snapshot.ts";
import { recordOrigin, removeSourceMarker, sourceMarker, wasRestoredSince } from "./source-marker.ts";

export type StandbyOptions = Storage & {
  stateDirectory: string;
  election: Election;
  pollMs: number;
  /** Skips the polls of an unchanged log. */
  gate?: ReadGate;
  /** The pause after a failure of this machine, such as a full disk. */
  retryMs: number;
  /** Returns false while this head must not take over. */
  mayLead: () => boolean;
  /** Runs for each copy of the database that has been loaded. */
  onLoaded?: (follower: Follower) => void;
  log: Log;
};

/** A term, and the state to continue from. With a `marker`, the local database replaces the state in etcd. */
export type Takeover = Victory & { state: LogState; marker?: string };

/** The work of a head that is not active: it follows the log, and claims the term when that is vacant. */
export class Standby {
  readonly #options: StandbyOptions;
  #follower: Follower | undefined;
  #failure: AppError | undefined;
  /** Set while the requests of this loop fail. The heads' reports can still succeed, for example because they are smaller. */
  #etcdFailure: { sinceMs: number; error: EtcdError } | undefined;
  /** The attempt to publish this head's database is `overtaken` if the other head has become active after it. */
  #sourceAttempt: "none" | "made" | "overtaken" = "none";

  constructor(options: StandbyOptions) {
    this.#options = options;
  }

  /** The number of the next log entry, or undefined while no copy is loaded. */
  get position(): number | undefined {
    return this.#follower?.state.next;
  }

  /** Returns why the local copy is unusable, unless it is only being loaded. */
  problem(): AppError | undefined {
    const migration = this.#follower?.unknownMigration;
    if (migration === undefined) return this.#failure ?? this.#etcdProblem();
    return new AppError("environment", `the database is from a newer version (migration ${migration})`, {
      hint: "upgrade Provision on this head",
    });
  }

  #etcdProblem(): AppError | undefined {
    const { sinceMs = Infinity, error } = this.#etcdFailure ?? {};
    if (performance.now() - sinceMs < this.#options.retryMs) return undefined;
    return new AppError("unavailable", `cannot read the changes from etcd (${error?.message})`);
  }

  /** Resolves when this head has the term and all committed changes, or with undefined after `signal`. Never rejects. */
  async run(signal: AbortSignal): Promise<Takeover | undefined> {
    const { pollMs, retryMs, log, stateDirectory } = this.#options;
    while (!signal.aborted) {
      try {
        const takeover = await this.#step(signal);
        this.#etcdFailure = undefined;
        if (takeover !== undefined) return takeover;
      } catch (error) {
        if (error instanceof OutdatedError) {
          log.info({ reason: error.message }, "loading the cluster's state again");
          await this.#discard();
        } else if (error instanceof EtcdError) {
          this.#etcdFailure = { sinceMs: this.#etcdFailure?.sinceMs ?? performance.now(), error };
        } else {
          const failure = explainFailure(error, stateDirectory) ?? asAppError(error);
          if (failure.message !== this.#failure?.message) log.error({ hint: failure.hint }, failure.message);
          this.#failure = failure;
          await this.#discard();
          await pause(retryMs, signal);
        }
      }
      await pause(pollMs, signal);
    }
    await this.#discard();
    return undefined;
  }

  async #step(signal: AbortSignal): Promise<Takeover | undefined> {
    const { election, mayLead, stateDirectory, log, gate = (read) => read() } = this.#options;
    if (this.#follower === undefined) {
      const snapshot = await this.#currentSnapshot(signal);
      const marker = sourceMarker(stateDirectory);
      if (marker !== undefined && snapshot?.markers.includes(marker) !== true)
        return await this.#claimAsSource(marker, signal);
      removeSourceMarker(stateDirectory);
      if (snapshot === undefined) {
        this.#failure = new AppError(
          "unavailable",
          "the other head has not stored the cluster's state in etcd yet",
          { hint: "if etcd's data is lost, stop the other members and run provision head force" },
        );
        return undefined;
      }
      const beforeReplacing = (): void => {
        mkdirSync(backupDirectory(stateDirectory), { recursive: true, mode: 0o700 });
        if (wasRestoredSince(stateDirectory, snapshot.markers))
          this.#logKept(moveDatabaseAside(stateDirectory, Date.now()));
        recordOrigin(stateDirectory, snapshot.markers.at(-1));
      };
      this.#follower = await Follower.load(this.#options, snapshot, {
        stateDirectory,
        signal,
        beforeReplacing,
      });
      this.#follower.state.leases.keepInFile(stateDirectory, log);
      this.#failure = undefined;
      log.info({}, "the head is the standby");
      this.#options.onLoaded?.(this.#follower);
    }
    const follower = this.#follower;
    await gate(() => follower.catchUp(signal));
    if (!election.isVacant() || !mayLead() || this.problem() !== undefined) return undefined;
    return await this.#claim(signal, async () => {
      // The previous head can commit nothing after the claim, so this reads the end of the log.
      await follower.catchUp(signal);
      follower.close();
      this.#follower = undefined;
      return { state: follower.state };
    });
  }

  /**
   * Takes the term even from a live head. If this head cannot start and the other one continues, it does not try again,
   * because that would discard the other head's changes at an unexpected time.
   */
  async #claimAsSource(marker: string, signal: AbortSignal): Promise<Takeover | undefined> {
    const { election, mayLead, stateDirectory, log } = this.#options;
    if (this.#sourceAttempt === "made" && election.rival() !== undefined) this.#sourceAttempt = "overtaken";
    if (this.#sourceAttempt === "overtaken") {
      throw new AppError("conflict", "this head could not start with its restored database", {
        hint: `restart Provision there to try again, or delete ${markerFile(stateDirectory)} to keep the active head's data`,
      });
    }
    if (!mayLead() || (this.#sourceAttempt === "made" && !election.isVacant())) return undefined;
    recordOrigin(stateDirectory, marker);
    return await this.#claim(signal, async ({ term }) => {
      const snapshot = await this.#currentSnapshot(signal);
      if (snapshot?.markers.includes(marker) === true)
        throw new OutdatedError("the database has been published already");
      const leases =
        (await this.#keepReplaced(snapshot, signal)) ?? (await this.#latestLeases(snapshot, signal));
      leases.keepInFile(stateDirectory, log);
      this.#sourceAttempt = "made";
      this.#failure = undefined;
      // Each entry raises etcd's revision, so the term's number is above that of every earlier entry.
      return { marker, state: { snapshot, next: term.number, bytes: 0, leases } };
    });
  }

  /** Claims the term, and gives it up again if `prepare` fails. */
  async #claim(
    signal: AbortSignal,
    prepare: (victory: Victory) => Promise<Pick<Takeover, "state" | "marker">>,
  ): Promise<Takeover | undefined> {
    const victory = await this.#options.election.claim(signal);
    if (victory === undefined) return undefined;
    try {
      return { ...victory, ...(await prepare(victory)) };
    } catch (error) {
      await victory.term.release();
      throw error;
    }
  }

  /** Saves the database in etcd before a restore replaces it, and returns the leases. The other head may be lost, or keep no copy. */
  async #keepReplaced(snapshot: Snapshot | undefined, signal: AbortSignal): Promise<LeaseCopy | undefined> {
    if (snapshot === undefined) return undefined;
    let stateDirectory: string | undefined;
    try {
      stateDirectory = createReplacedDirectory(this.#options.stateDirectory, Date.now());
      const follower = await Follower.load(this.#options, snapshot, { stateDirectory, signal });
      follower.close();
      this.#logKept(databaseFile(stateDirectory));
      return follower.state.leases;
    } catch (error) {
      if (stateDirectory !== undefined) removeTreeSync(stateDirectory);
      if (error instanceof EtcdError) throw error;
      this.#options.log.warn(
        { error: messageOf(error) },
        "cannot keep the database that the restore replaces",
      );
      return undefined;
    }
  }

  #logKept(file: string | undefined): void {
    if (file !== undefined) this.#options.log.warn({ file }, "kept the database that a restore has replaced");
  }

  /** A backup has no leases, so a restore keeps those in etcd. It must also work if the data in etcd is damaged. */
  async #latestLeases(snapshot: Snapshot | undefined, signal: AbortSignal): Promise<LeaseCopy> {
    const { stateDirectory, log } = this.#options;
    try {
      if (snapshot !== undefined)
        return (await Follower.load(this.#options, snapshot, { signal })).state.leases;
    } catch (error) {
      if (error instanceof EtcdError) throw error;
      log.warn({ error: messageOf(error) }, "cannot read the leases from etcd; using the lease file");
    }
    return new LeaseCopy(await new LeaseLog(stateDirectory, log).loadLeases());
  }

  async #currentSnapshot(signal: AbortSignal): Promise<Snapshot | undefined> {
    return parseSnapshot(await this.#options.etcd.get({ key: keys.snapshot }, signal));
  }

  async #discard(): Promise<void> {
    const follower = this.#follower;
    this.#follower = undefined;
    follower?.close();
    await follower?.state.leases.close();
  }
}

export function asAppError(error: unknown): AppError {
  return error instanceof AppError ? error : new AppError("internal", messageOf(error), { cause: error });
}
