import { constants, type Stats, type StatsFs, statfsSync } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { removeTree } from "../../../common/remove-tree.ts";
import { orUndefined } from "../../../common/errors.ts";
import { sum } from "../../../common/sum.ts";
import { runProgram } from "../../lib/run-program.ts";

/** What one user keeps in a store. */
export type Holding = {
  uid: number;
  bytes: number;
  /** The user's part of the store's space or inodes, whichever are scarcer, from 0 to 1. */
  share: number;
  /** The time of the latest change, by the system clock. */
  changedAtMs: number;
  remove: () => Promise<unknown>;
};

/** A place where users leave data in RAM that outlives their processes. */
export type RamStore = {
  name: string;
  /** Returns the part that is in use, from 0 to 1. It must be cheap. */
  usedShare: () => number;
  holdings: () => Promise<readonly Holding[]>;
};

const tmpfsMagic = 0x0102_1994;

/** The paths are bytes, because a file name need not be UTF-8. */
type Tree = { uid: number; path: Buffer };

/** `trees` are the largest files and directories that contain nothing of another user. */
type Owned = { bytes: number; inodes: number; changedAtMs: number; trees: Tree[]; hasMount: boolean };

/** A path may have 4096 bytes. Beyond this length, the walk continues from a file descriptor, and it holds a limited number of those. */
const deepPath = { bytes: 3800, descriptors: 64 };

const entriesAtOnce = 64;

/** Returns the store for a tmpfs. It counts as empty if another file system is mounted there, such as a disk. */
export function tmpfsStore(directory: string): RamStore {
  const usage = (): StatsFs | undefined => {
    const found = orUndefined(() => statfsSync(directory));
    return found?.type === tmpfsMagic && found.blocks > 0 && found.files > 0 ? found : undefined;
  };
  return {
    name: directory,
    usedShare: () => {
      const now = usage();
      return now === undefined ? 0 : 1 - Math.min(now.bfree / now.blocks, now.ffree / now.files);
    },
    holdings: async () => {
      const now = usage();
      if (now === undefined) return [];
      const owners = [...(await ownersIn(directory))].filter(([, { hasMount }]) => !hasMount);
      const lacksInodes = now.ffree / now.files < now.bfree / now.blocks;
      return owners.map(([uid, owned]) => ({
        uid,
        bytes: owned.bytes,
        share: lacksInodes ? owned.inodes / now.files : owned.bytes / (now.blocks * now.bsize),
        changedAtMs: owned.changedAtMs,
        remove: () => removeOwned(directory, uid, owned),
      }));
    },
  };
}

/**
 * Adds up the files of each user, and stays in one file system. What lies in a user's directory counts as that user's, like the files
 * of a container, unless other users can write to the directory.
 */
async function ownersIn(directory: string): Promise<Map<number, Owned>> {
  const owners = new Map<number, Owned>();
  const ownedBy = (uid: number): Owned => {
    const owned = owners.get(uid) ?? { bytes: 0, inodes: 0, changedAtMs: 0, trees: [], hasMount: false };
    owners.set(uid, owned);
    return owned;
  };
  const { dev } = await lstat(directory);
  /** Returns whether all entries belong to `holder`. Otherwise it has recorded them as separate trees. */
  const visit = async (parent: Buffer, holder: number, isShared: boolean, held = 0): Promise<boolean> => {
    if (parent.length > deepPath.bytes && held < deepPath.descriptors) {
      const flags = constants.O_DIRECTORY | constants.O_NOFOLLOW;
      await using handle = await open(parent, flags).catch(() => undefined);
      return !handle || (await visit(Buffer.from(`/proc/self/fd/${handle.fd}`), holder, isShared, held + 1));
    }
    const trees: Tree[] = [];
    let isWhole = holder !== 0;
    for await (const { path, stats } of entriesOf(parent)) {
      if (stats?.dev !== dev) {
        if (stats !== undefined) ownedBy(holder).hasMount = true;
        continue;
      }
      const uid = holder === 0 || (isShared && stats.uid !== 0) ? stats.uid : holder;
      const [owned, isDirectory] = [ownedBy(uid), stats.isDirectory()];
      owned.bytes += (stats.blocks * 512) / (isDirectory ? 1 : stats.nlink);
      owned.inodes += 1;
      // Unlike the time of modification, this one cannot be set, as tar and `cp -p` do.
      owned.changedAtMs = Math.max(owned.changedAtMs, stats.ctimeMs);
      const isTree = !isDirectory || (await visit(path, uid, (stats.mode & 0o022) !== 0, held));
      // A path that begins with a descriptor is invalid after the walk.
      if (isTree && uid !== 0 && held === 0) trees.push({ uid, path });
      isWhole &&= isTree && uid === holder;
    }
    if (!isWhole) for (const tree of trees) ownedBy(tree.uid).trees.push(tree);
    return isWhole;
  };
  await visit(Buffer.from(directory), 0, true);
  owners.delete(0);
  return owners;
}

/** Examines many entries at once, because a turn of the event loop for each one would take most of the time. */
async function* entriesOf(directory: Buffer): AsyncGenerator<{ path: Buffer; stats: Stats | undefined }> {
  const names = await readdir(directory, "buffer").catch(() => []);
  for (let start = 0; start < names.length; start += entriesAtOnce)
    yield* await Promise.all(
      names.slice(start, start + entriesAtOnce).map(async (name) => {
        const path = Buffer.concat([directory, Buffer.from("/"), name]);
        return { path, stats: await lstat(path).catch(() => undefined) };
      }),
    );
}

/** A file that cannot be removed stays, and counts again at the next check. */
async function removeOwned(within: string, owner: number, { trees }: Owned): Promise<void> {
  for (let start = 0; start < trees.length; start += entriesAtOnce) {
    const batch = trees.slice(start, start + entriesAtOnce);
    await Promise.allSettled(batch.map(({ path }) => removeTree(path, { within, owner })));
  }
}

type Row = (column: string) => number;

/** The kinds of System V objects, by their tables in /proc/sysvipc. The kernel needs at least 64 bytes for a semaphore or a message. */
const ipcKinds = {
  shm: { name: "shared memory", flag: "-m", limit: "shmmni", bytes: (row: Row) => row("rss") },
  sem: { name: "semaphore memory", flag: "-s", limit: "sem", bytes: (row: Row) => 64 * row("nsems") },
  msg: {
    name: "message memory",
    flag: "-q",
    limit: "msgmni",
    bytes: (row: Row) => row("cbytes") + 64 * row("qnum"),
  },
};

/** These columns have the whole seconds at which an object was created, detached, operated on or sent to. */
const ipcTimes = ["ctime", "dtime", "otime", "stime"];

/**
 * Returns the stores for System V objects, which MPI libraries leave behind when they are killed. Their number is limited as well as
 * their memory. `read` returns a file below /proc.
 */
export function ipcStores(read: (path: string) => string, capacityBytes: number): RamStore[] {
  return Object.entries(ipcKinds).map(([table, { name, flag, limit, bytes }]): RamStore => {
    const unattached = (): Row[] => {
      const [header = [], ...lines] = read(`sysvipc/${table}`).trim().split("\n").map(wordsOf);
      return lines
        .map((words) => (column: string) => Number(words[header.indexOf(column)] ?? 0))
        .filter((row) => row("nattch") === 0);
    };
    const ofMemory = (rows: readonly Row[]): number => sum(rows.map(bytes)) / capacityBytes;
    const ofObjects = (rows: readonly Row[]): number =>
      rows.length / (Number(wordsOf(read(`sys/kernel/${limit}`)).at(-1)) || Infinity);
    const shareOf = (rows: readonly Row[], all: readonly Row[]): number =>
      ofObjects(all) > ofMemory(all) ? ofObjects(rows) : ofMemory(rows);
    return {
      name: `System V ${name}`,
      usedShare: () => {
        const all = unattached();
        return shareOf(all, all);
      },
      holdings: async () => {
        const all = unattached();
        return [...Map.groupBy(all, (row) => row("cuid"))].map(([uid, rows]) => ({
          uid,
          bytes: sum(rows.map(bytes)),
          share: shareOf(rows, all),
          changedAtMs: 1000 * (1 + rows.reduce((latest, row) => Math.max(latest, ...ipcTimes.map(row)), 0)),
          remove: () => {
            const ids = rows.map((row) => row(table === "msg" ? "msqid" : `${table}id`));
            return runProgram(["xargs", "ipcrm"], { input: ids.map((id) => `${flag}${id}`).join("\n") });
          },
        }));
      },
    };
  });
}

function wordsOf(line: string): string[] {
  return line.trim().split(/\s+/);
}
