/** A job that runs on a node or waits there, as `mps` lists it. */
export type JobRecord = {
  /** `n003:117`: the node, and its number there. A migratable job keeps its ID when it moves: `n003:m4f2a9c`. */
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
};

export function isMigratableId(id: string): boolean {
  return /^.+:m[0-9a-f]{6}$/.test(id);
}
