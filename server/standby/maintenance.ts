// Each member maintains its own etcd. The active head cannot do it, because no head is active while an alarm blocks writes.
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { etcdQuotaBytes } from "./etcd-program.ts";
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

/** Reads the state of this machine's etcd, frees its unused space when that is due, and clears the alarm NOSPACE. */
export async function maintainEtcd(etcd: EtcdClient, membership: Membership, log: Log): Promise<EtcdHealth> {
  const endpoint = clientUrl(membership.self);
  const call = <Result>(path: string, body: object = {}): Promise<Result> =>
    etcd.call(`/v3/${path}`, body, { endpoint, timeoutMs: slowCallMs });
  const readStatus = (): Promise<EtcdStatus> => etcd.call("/v3/maintenance/status", {}, { endpoint });
  try {
    let status = await readStatus();
    const isFull = status.errors?.some((error) => error.includes("NOSPACE")) === true;
    if (status.leader !== undefined && (isFull || isDefragmentationDue(status, membership, Date.now()))) {
      log.info({ bytes: Number(status.dbSize), isFull }, "freeing unused space in etcd");
      // This fails if another member has just compacted the same revision.
      await call("kv/compaction", { revision: status.header.revision, physical: true }).catch(
        () => undefined,
      );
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
 * compacted early, because etcd compacts only every five minutes.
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
