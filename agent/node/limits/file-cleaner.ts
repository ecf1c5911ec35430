import { formatBytes } from "../../../common/sizes.ts";
import type { Holding, RamStore } from "./ram-stores.ts";

export type FileCleanerDeps = {
  store: RamStore;
  keepSeconds: number;
  /** Returns the users who have a process now. */
  presentUsers: () => ReadonlySet<number>;
  /** Returns when the user's latest `mexec` job started here, by the clock of `nowMs`. A short job falls between two checks. */
  lastJobMs: (uid: number) => number | undefined;
  /** Makes the thorough check that precedes a removal. It rejects if it cannot find out. */
  isInUse: (uid: number) => Promise<boolean>;
  userName: (uid: number) => string;
  /** Reads a monotonic clock. */
  nowMs: () => number;
  /** Reads the system clock, by which the kernel dates the changes of files. */
  systemMs: () => number;
  removed: (message: string) => void;
};

/** Lower IDs belong to services, whose files are not a job's leftovers. */
const firstUser = 1000;

/** A store is full from this share on. */
const fullShare = 0.9;

/** A user with more than this share holds more than all others together, so the removal also ends the shortage. */
const majorShare = 0.5;

/** Looking through many files takes CPU time from jobs, so it may take at most this part of the time. */
const searchShare = 0.25;

/** Removes the files of the user who has filled a store, once that user is absent. If no single user has filled it, the store stays full. */
export class FileCleaner {
  readonly #deps: FileCleanerDeps;
  /** When each user was last seen with a process, or first seen with files in the full store. */
  readonly #seenAtMs = new Map<number, number>();
  #holdings: readonly Holding[] = [];
  #search = { usedShare: 0, startMs: -Infinity, tookMs: 0 };
  /** When the store last had space, by the system clock. No change is later than the initial value, which stands for an unknown time. */
  #hadSpaceAtMs = Infinity;

  constructor(deps: FileCleanerDeps) {
    this.#deps = deps;
  }

  /** It is called every few seconds, and reads only one counter while the store has space. */
  async check(): Promise<void> {
    const { store, nowMs, systemMs, presentUsers, isInUse } = this.#deps;
    const [checkedAtMs, usedShare] = [systemMs(), store.usedShare()];
    if (usedShare < fullShare) {
      this.#hadSpaceAtMs = checkedAtMs;
      this.#seenAtMs.clear();
      this.#search.usedShare = 0;
      return;
    }
    const { startMs, tookMs } = this.#search;
    const maySearch = nowMs() >= startMs + tookMs / searchShare;
    if (usedShare !== this.#search.usedShare && maySearch) await this.#findHoldings();
    for (const uid of presentUsers()) this.#seenAtMs.set(uid, nowMs());
    if (!this.#holdings.some((holding) => this.#isDue(holding))) return;

    // The list may be old, and a user may have returned during the search.
    await this.#findHoldings();
    const due = this.#holdings.find((each) => this.#isDue(each));
    if (due === undefined) return;
    try {
      if (!(await isInUse(due.uid)) && store.usedShare() >= fullShare) await this.#remove(due);
    } finally {
      // Files that have stayed are tried again only after another wait.
      this.#seenAtMs.set(due.uid, nowMs());
    }
  }

  async #findHoldings(): Promise<void> {
    const { store, nowMs } = this.#deps;
    const [startMs, usedShare] = [nowMs(), store.usedShare()];
    this.#holdings = (await store.holdings()).filter(({ uid }) => uid >= firstUser);
    this.#search = { usedShare, startMs, tookMs: nowMs() - startMs };
    const holders = new Set(this.#holdings.map(({ uid }) => uid));
    for (const uid of this.#seenAtMs.keys()) if (!holders.has(uid)) this.#seenAtMs.delete(uid);
    for (const uid of holders) if (!this.#seenAtMs.has(uid)) this.#seenAtMs.set(uid, nowMs());
  }

  #isDue(holding: Holding): boolean {
    const { keepSeconds, nowMs, lastJobMs } = this.#deps;
    const { uid } = holding;
    const absentMs = nowMs() - Math.max(this.#seenAtMs.get(uid) ?? Infinity, lastJobMs(uid) ?? -Infinity);
    return this.#hasFilled(holding) && absentMs >= keepSeconds * 1000;
  }

  /** A large result that was complete while the store still had space has not filled it; another user's writes have. */
  #hasFilled({ share, changedAtMs }: Holding): boolean {
    return share >= fullShare || (share > majorShare && changedAtMs >= this.#hadSpaceAtMs);
  }

  async #remove({ uid, bytes, share, remove }: Holding): Promise<void> {
    const { store, userName, removed } = this.#deps;
    await remove();
    const left = (await store.holdings()).find((each) => each.uid === uid);
    if (left !== undefined && left.share >= share) return;
    const freed = Math.round(bytes - (left?.bytes ?? 0));
    const size = freed > 0 ? formatBytes(freed) : "the empty entries";
    removed(`${store.name} was full; removed ${size} that user ${userName(uid)} had left there`);
  }
}
