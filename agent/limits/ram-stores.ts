import { type StatsFs, statfsSync } from "node:fs";
import { lstat, readdir } from "node:fs/promises";
import { orUndefined } from "../../common/errors.ts";
import { sum } from "../../common/sum.ts";
import { runProgram } from "../storage/command.ts";

/** What one user keeps in a store. `share` is the part of its space or inodes, from 0 to 1. */
export type Holding = { uid: number; bytes: number; share: number; remove: () => Promise<unknown> };

/** A place where users leave data in RAM that outlives their processes. */
export type RamStore = {
  name: string;
  /** Returns the part that is in use, from 0 to 1. It must be cheap. */
  usedShare: () => number;
  holdings: () => Promise<readonly Holding[]>;
};

const tmpfsMagic = 0x0102_1994;

/** The removal runs without the user's groups, which it does not need. */
const noGroup = 65_534;

/** The paths are bytes, because a file name need not be UTF-8. */
type Owned = { bytes: number; inodes: number; paths: Buffer[]; directories: Buffer[]; hasMount: boolean };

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
      return owners.map(([uid, owned]) => ({
        uid,
        bytes: owned.bytes,
        share: Math.max(owned.bytes / (now.blocks * now.bsize), owned.inodes / now.files),
        remove: () => removeAs(uid, owned),
      }));
    },
  };
}

/** Adds up the files of each user. Everything inside a user's directory counts as that user's, and the walk stays in one file system. */
async function ownersIn(directory: string): Promise<Map<number, Owned>> {
  const owners = new Map<number, Owned>();
  const { dev } = await lstat(directory);
  const visit = async (parent: Buffer, enclosing?: Owned): Promise<void> => {
    for (const name of await readdir(parent, "buffer").catch(() => [])) {
      const path = Buffer.concat([parent, Buffer.from("/"), name]);
      const stats = await lstat(path).catch(() => undefined);
      if (stats?.dev !== dev) {
        if (stats !== undefined && enclosing !== undefined) enclosing.hasMount = true;
        continue;
      }
      let owned = enclosing;
      if (owned === undefined && stats.uid !== 0) {
        owned = owners.get(stats.uid) ?? { bytes: 0, inodes: 0, paths: [], directories: [], hasMount: false };
        owners.set(stats.uid, owned);
        owned.paths.push(path);
        if (stats.isDirectory()) owned.directories.push(path);
      }
      if (owned !== undefined) {
        owned.bytes += (stats.blocks * 512) / (stats.isDirectory() ? 1 : stats.nlink);
        owned.inodes += 1;
      }
      if (stats.isDirectory()) await visit(path, owned);
    }
  };
  await visit(Buffer.from(directory));
  return owners;
}

/** The programs run as the owner, so that a link that is swapped in meanwhile cannot lead them to another user's files. */
async function removeAs(uid: number, { paths, directories }: Owned): Promise<void> {
  const each = (list: readonly Buffer[], ...command: string[]): Promise<unknown> =>
    runProgram(["xargs", "-0", "-r", ...command], {
      input: Buffer.concat(list.flatMap((path) => [path, Buffer.alloc(1)])),
      user: { uid, gid: noGroup },
    });
  await each(directories, "chmod", "-R", "u+rwX");
  await each(paths, "rm", "-rf");
}

/** Returns the store for System V segments, which MPI libraries leave behind when they are killed. `table` reads /proc/sysvipc/shm. */
export function segmentStore(table: () => string, capacityBytes: number): RamStore {
  const unattached = (): { id: string; uid: number; bytes: number }[] => {
    const [header = [], ...rows] = table()
      .split("\n")
      .map((line) => line.trim().split(/\s+/));
    const field = (row: readonly string[], name: string): string => row[header.indexOf(name)] ?? "";
    return rows
      .filter((row) => field(row, "nattch") === "0")
      .map((row) => ({
        id: field(row, "shmid"),
        uid: Number(field(row, "cuid")),
        bytes: Number(field(row, "rss")),
      }));
  };
  const bytesOf = (segments: readonly { bytes: number }[]): number => sum(segments.map(({ bytes }) => bytes));
  return {
    name: "System V shared memory",
    usedShare: () => bytesOf(unattached()) / capacityBytes,
    holdings: async () =>
      [...Map.groupBy(unattached(), ({ uid }) => uid)].map(([uid, segments]) => ({
        uid,
        bytes: bytesOf(segments),
        share: bytesOf(segments) / capacityBytes,
        remove: () => runProgram(["ipcrm", ...segments.flatMap(({ id }) => ["-m", id])]),
      })),
  };
}
