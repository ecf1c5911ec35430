import type { Log } from "../base/lib/log.ts";
import type { WorkMonitor } from "../base/lib/work-monitor.ts";
import type { ActiveHead } from "../standby/member.ts";
import type { Pair } from "../standby/pair.ts";
import type { Restart } from "../state/model/member.ts";
import type { Core } from "./core.ts";

export type HeadOptions = {
  log: Log;
  workMonitor: WorkMonitor;
  /** The directories in which the head looks for programs. */
  searchPath: string;
  /** How long the start waits for the interface and its addresses. */
  interfaceTimeoutMs: number;
  /** Ends that wait. */
  signal: AbortSignal;
  /** An inherited listening socket for the REST API and the dashboard. */
  apiDescriptor?: number | undefined;
  /** The systemd unit that reserves the API's port. */
  portUnit?: string | undefined;
  restart?: Restart;
  /** These two are set for the active head of a pair. Each start of such a head is a takeover. */
  active?: ActiveHead;
  pair?: Pair;
  /** Receives the core when the head starts, and undefined when it stops. */
  onServing?: (core: Core | undefined) => void;
};
