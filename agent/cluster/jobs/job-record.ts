/** A job that runs on a node or waits there, as `mps` lists it. */
export type JobRecord = {
  /** Its home node has given it (job-ids.ts). A recipe line has the name of its node and a number: `n003:117`. */
  id: string;
  node: string;
  /** The member whose user started it. */
  home: string;
  uid: number;
  user: string;
  /** For other users' jobs, only root sees more than the program name. */
  command: readonly string[];
  /** Unix time by the node's clock. */
  startedAtMs: number;
  state: "running" | "moving" | "waiting";
  cpuSeconds: number;
  /** 0 where the node's kernel does not count it. */
  memoryBytes: number;
  /** Only migratable jobs have it. */
  moves?: number;
  /** What keeps it from moving now, or why its last move failed. */
  cannotMove?: string;
  /** Why it waits, unless it only waits for its turn. */
  waitReason?: string;
  /** Marks a build or a list for other agents. Users do not see it. */
  submitsJobs?: boolean;
};
