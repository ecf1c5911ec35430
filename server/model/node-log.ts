/** One entry of a node's systemd journal. All text comes from the node and can contain control characters. */
export type JournalEntry = {
  /** Increases with each entry of a node, also across its boots. */
  sequence: number;
  /** The time of the entry according to the node's clock. */
  atMs: number;
  /** The kernel's boot ID. */
  boot: string;
  /** An index into `priorityNames`. */
  priority: number;
  /** The program that wrote the entry. */
  identifier: string;
  pid?: number;
  /** The systemd unit that the entry comes from or is about. */
  unit?: string;
  message: string;
};

export type LogEntryResponse = JournalEntry & { node: string };

/** The levels of syslog(3), most severe first. */
export const priorityNames = ["emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"] as const;

export type PriorityName = (typeof priorityNames)[number];

export type LogFilter = {
  range: string;
  /** `ssh` stands for `ssh.service`. */
  unit?: string | undefined;
  /** The least severe level to include. */
  priority?: PriorityName | undefined;
};

export type LogQuery = LogFilter & {
  limit: number;
  /** 0 is each node's latest boot with entries, -1 the one before it. */
  boot?: number | undefined;
};
