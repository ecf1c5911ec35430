/** Requests and responses of the API routes that act on the whole inventory (see api/routes.ts). */

/** The whole inventory as a cluster file. */
export type ClusterResponse = { text: string };

/** `text` is the content of the cluster file, and `file` is its name in error messages. */
export type PlanRequest = {
  text: string;
  file: string;
  /** Keep the nodes, groups and fields that the file omits. */
  merge?: boolean;
};

export type ApplyRequest = PlanRequest & {
  /** The hash of the plan to apply. The request is rejected if the inventory or the file has changed since that plan. */
  plan?: string;
  /** Remove nodes that are up, too. */
  force?: boolean;
};

/** Restores the state after change number `to`. 0 is the state before the first change. */
export type RollbackRequest = { to: number; plan?: string; force?: boolean; dryRun?: boolean };

/** A change of one value at a path such as `settings.bonds.bond0.mode`. An added value has no `before`, a removed one no `after`. */
export type ValueChange = {
  path: string;
  before?: unknown;
  after?: unknown;
  /** Set on an address that the head chose because the file has none. */
  chosen?: boolean;
};

export type PlannedChange = {
  name: string;
  change: "added" | "removed" | "changed";
  /** The previous name of a renamed node. */
  renamedFrom?: string;
  values: readonly ValueChange[];
};

export type PlanResponse = {
  hash: string;
  groups: readonly PlannedChange[];
  nodes: readonly PlannedChange[];
  /** Absent if no service changes. */
  services?: readonly PlannedChange[];
  /** The nodes with changes, including inherited ones, that take effect only at the next boot. */
  reboots: readonly { node: string; up: boolean; because: readonly string[] }[];
  /** Nodes that are up and would be removed, which is refused without force. */
  protected: readonly string[];
  applied: boolean;
  /** The number of the change in the history, once applied. */
  number?: number;
};

export type HistoryResponse = { changes: readonly HistoryEntryResponse[] };

export type HistoryEntryResponse = {
  number: number;
  atMs: number;
  user: string;
  command: string;
  summary: string;
  lines: readonly string[];
};
