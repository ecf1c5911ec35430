import type { RecoveryRecord } from "../../state/model/recovery.ts";
import type { Policy } from "./policy.ts";

/** Nodes that fall silent within this time of each other have a common cause. */
export const togetherMs = 30_000;

/** A node that is still up this long after a power command was not affected by it. */
const commandMs = 300_000;

/** A restarted node's kernel can be older than its absence by the time that the head needs to notice the absence. */
const noticeMs = 60_000;

/** Returns true if a node's uptime shows a new boot. Its boot requests alone do not, because any client can forge them. */
export function hasRestarted({ absence }: RecoveryRecord, uptimeSeconds: number, nowMs: number): boolean {
  return absence !== undefined && uptimeSeconds * 1000 <= nowMs - absence.sinceMs + noticeMs;
}

/** Returns true if more than `limit` nodes, including the one that went away at `atMs`, went away at about that time. */
export function isCommonFailure(records: Iterable<RecoveryRecord>, atMs: number, limit: number): boolean {
  let count = 0;
  for (const { absence, restartMs = Infinity } of records) {
    const isNear = Math.abs((absence?.sinceMs ?? restartMs) - atMs) <= togetherMs;
    if (isNear && ++count > limit) return true;
  }
  return false;
}

/** Adds a crash at `atMs`. */
export function withCrash(record: RecoveryRecord, atMs: number, policy: Policy): RecoveryRecord {
  const crashesMs = [...(record.crashesMs ?? []), atMs]
    .filter((each) => atMs - each <= policy.crashWindowMs)
    .slice(-policy.crashes);
  return { ...record, crashesMs, ...(crashesMs.length >= policy.crashes && { isCrashing: true }) };
}

/** Returns the record of a node that is up, without the parts that have expired. Returns the same object if none has. */
export function withoutExpired(record: RecoveryRecord, policy: Policy, nowMs: number): RecoveryRecord {
  const { commandedMs, attempts, upMs = nowMs, restartMs, crashesMs, isCrashing } = record;
  if (commandedMs !== undefined && nowMs - commandedMs >= commandMs)
    return { ...record, commandedMs: undefined, startedMs: undefined };
  if (attempts !== undefined && nowMs - upMs >= policy.silentMs)
    return { ...record, attempts: undefined, error: undefined };
  if (isCrashing) return nowMs - upMs >= policy.stableMs ? withoutCrashes(record) : record;
  const hasCrashed = (restartMs ?? crashesMs) !== undefined;
  return hasCrashed && nowMs - upMs > policy.crashWindowMs ? withoutCrashes(record) : record;
}

export function withoutCrashes(record: RecoveryRecord): RecoveryRecord {
  return { ...record, restartMs: undefined, crashesMs: undefined, isCrashing: undefined };
}

export function isEmpty({
  absence,
  commandedMs,
  startedMs,
  attempts,
  restartMs,
  crashesMs,
}: RecoveryRecord): boolean {
  return (absence ?? commandedMs ?? startedMs ?? attempts ?? restartMs ?? crashesMs) === undefined;
}
