// Each member maintains its own etcd. The active head cannot do it, because no head is active while an alarm blocks writes.
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { etcdQuotaBytes } from "./etcd-program.ts";
import { keys } from "./keys.ts";
import { clientUrl, type Membership } from "./membership.ts";

/** The state of one etcd member. `hasFailed` is set if its process has exited. */
export type EtcdHealth = { bytes?: number; problem?: string; hasFailed?: boolean };

/** The gateway omits fields whose value is zero. */
export type EtcdStatus = {
  header: { member_id: string; revision?: string };
  leader?: string;
  dbSize?: string;
  dbSizeInUse?: string;
  /** Includes the alarms of all members. */
  errors?: string[];
};

type Alarm = { memberID: string; alarm: string };

const slowCallMs = 120_000;
const leastWasteBytes = 128 * 1024 ** 2;
const turnMs = 60_000;

const compactionBytes = 32 * 1024 ** 2;

/** Compacts after a growth of the database, because etcd's own compaction keeps five minutes and 1,000 revisions of any size. */
export class Growth {
  #lowestBytes = Infinity;

  isCompactionDue({ dbSizeInUse }: EtcdStatus): boolean {
    const bytes = Number(dbSizeInUse ?? 0);
    const isDue = bytes > this.#lowestBytes + compactionBytes;
    this.#lowestBytes = isDue ? bytes : Math.min(bytes, this.#lowestBytes);
    return isDue;
  }
}

/**
 * Returns a problem unless a member has stored all committed changes. A member whose disk hangs still reports its status, and the other
 * two commit without it, but it cannot complete this read after the next write.
 */
export async function stalledProblem(
  etcd: EtcdClient,
  member: Membership["self"],
): Promise<string | undefined> {
  return await etcd.call("/v3/kv/range", { key: btoa(keys.probe) }, { endpoint: clientUrl(member) }).then(
    () => undefined,
    () => stalledMessage,
  );
}

export const stalledMessage = "etcd does not keep up with the changes";

/** Reads the state of this machine's etcd, frees its unused space when that is due, and clears the alarm NOSPACE. */
export async function maintainEtcd(
  etcd: EtcdClient,
  membership: Membership,
  log: Log,
  growth = new Growth(),
): Promise<EtcdHealth> {
  const endpoint = clientUrl(membership.self);
  const call = <Result>(path: string, body: object = {}): Promise<Result> =>
    etcd.call(`/v3/${path}`, body, { endpoint, timeoutMs: slowCallMs });
  const readStatus = (): Promise<EtcdStatus> => etcd.call("/v3/maintenance/status", {}, { endpoint });
  try {
    let status = await readStatus();
    const stalled = status.leader === undefined ? undefined : await stalledProblem(etcd, membership.self);
    // The calls below would wait for the disk, and delay this report.
    if (stalled !== undefined) return { bytes: Number(status.dbSize), problem: stalled };
    // This fails if another member has just compacted the same revision.
    const compact = (physical: boolean): Promise<unknown> =>
      call("kv/compaction", { revision: status.header.revision, physical }).catch(() => undefined);
    if (status.leader === status.header.member_id && growth.isCompactionDue(status)) await compact(false);
    const isFull = status.errors?.some((error) => error.includes("NOSPACE")) === true;
    if (status.leader !== undefined && (isFull || isDefragmentationDue(status, membership, Date.now()))) {
      log.info({ bytes: Number(status.dbSize), isFull }, "freeing unused space in etcd");
      await compact(true);
      await call("maintenance/defragment");
      status = await readStatus();
    }
    if (isFull && Number(status.dbSize) < 0.9 * etcdQuotaBytes) {
      // A member that is still full raises its alarm again.
      const { alarms = [] } = await call<{ alarms?: Alarm[] }>("maintenance/alarm", { action: "GET" });
      for (const alarm of alarms.filter((each) => each.alarm === "NOSPACE"))
        await call("maintenance/alarm", { action: "DEACTIVATE", ...alarm });
      status = await readStatus();
    }
    const problem = status.errors?.join("; ");
    return { bytes: Number(status.dbSize), ...(problem === undefined ? {} : { problem }) };
  } catch (error) {
    return { problem: messageOf(error) };
  }
}

/**
 * A member serves no client while it defragments, so each has its own minute for that. A database of half the limit is
 * defragmented whatever it wastes.
 */
export function isDefragmentationDue(
  status: EtcdStatus,
  { self, roster }: Membership,
  nowMs: number,
): boolean {
  const bytes = Number(status.dbSize);
  const wasted = bytes - Number(status.dbSizeInUse);
  const turn = roster.members.findIndex(({ id }) => id === self.id);
  const sinceTurnMs = (nowMs % (3 * turnMs)) - turn * turnMs;
  if (sinceTurnMs < 0 || sinceTurnMs > turnMs / 10) return false;
  return (wasted > leastWasteBytes && wasted > bytes / 2) || bytes > etcdQuotaBytes / 2;
}
