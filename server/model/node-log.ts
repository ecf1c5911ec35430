import type { LogEntryResponse } from "./responses/logs.ts";

/** One entry of a node's systemd journal. All text comes from the node and can contain control characters. */
export type JournalEntry = Omit<LogEntryResponse, "node">;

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
