/** A job that runs on a node, as `mps` lists it. */
export type JobRecord = {
  /** `n003:117`: the node, and its number there. */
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
  state: "running";
  cpuSeconds: number;
  /** 0 where the node's kernel does not count it. */
  memoryBytes: number;
};
