/** What the API takes and gives about the whole inventory; its paths are in api/routes.ts. */

/** The whole inventory as a cluster file. */
export type ClusterResponse = { text: string };

/** `file` is what faults call the text. */
export type PlanRequest = {
  text: string;
  file: string;
  /** Keep the nodes, groups and fields that the file omits. */
  merge?: boolean;
};

export type ApplyRequest = PlanRequest & {
  /** The hash of the plan that is to be carried out: refused when the inventory or the text is another now. */
  plan?: string;
  /** Remove nodes that are up, too. */
  force?: boolean;
};

/** Back to the state after change `to`; 0 is before the first. */
export type RollbackRequest = { to: number; plan?: string; force?: boolean; dryRun?: boolean };

/** A value of a group or a node by its place: `settings.bonds.bond0.mode`. Absent `before`: it is new; absent `after`: it goes. */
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
  /** The name that a node had until now. */
  renamedFrom?: string;
  values: readonly ValueChange[];
};

export type PlanResponse = {
  hash: string;
  groups: readonly PlannedChange[];
  nodes: readonly PlannedChange[];
  /** Absent if no service changes. */
  services?: readonly PlannedChange[];
  /** Nodes of which something is another that is applied only when they boot, through their groups too. */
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
