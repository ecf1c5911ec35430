/** The keys in etcd. Only the snapshot's parts and the log hold the cluster's state, and they are encrypted. */
export const keys = {
  /** The `Leader` of the current term. */
  leader: "provision/leader",
  /** The active head rewrites this key to show that it is alive. The value is the ID of the standby whose promises may replace that. */
  heartbeat: "provision/heartbeat",
  /** The number of transactions that the current term has committed. */
  commits: "provision/commits",
  /** The active head writes this key to check the members' disks. */
  probe: "provision/probe",
  reports: "provision/reports/",
  /** The description of the current snapshot. */
  snapshot: "provision/snapshot",
  snapshotParts: "provision/parts/",
  log: "provision/log/",
} as const;

/** The size at which data is cut into values. A larger value would delay the heartbeats that queue behind it. */
export const valueBytes = 256 * 1024;

/** Returns a key that sorts by its number. */
export function numbered(prefix: string, number: number): string {
  return `${prefix}${String(number).padStart(16, "0")}`;
}
