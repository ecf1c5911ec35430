import type { Owner } from "../jobs/host.ts";
import type { Tie } from "../jobs/ties.ts";
import type { CpuFeatures } from "./cpu-features.ts";

/** Messages between agents. The members are authenticated, and each hello carries this version. */
export const protocolVersion = 1;

/** The needs of the command, as mexec found them at its start. Every target is checked against it (requirements.ts). */
export type Requirements = {
  ties: readonly Tie[];
  /** Why the command cannot leave its first node. */
  stay?: string | undefined;
  /** The user has selected the first node, so that it was not checked. */
  hasChosenNode: boolean;
  directory: string;
  locales?: { names: readonly string[]; searchPath?: string } | undefined;
};

/** What stays the same when a job moves. */
export type JobDescription = {
  id: string;
  home: { id: number; name: string };
  owner: Owner;
  command: readonly string[];
  startedAtMs: number;
  detached: boolean;
  /** The output file of a detached job. */
  output?: string | undefined;
  /** As declared with `mexec --cores` and `--memory`; 0 MiB if not declared. */
  cores: number;
  memoryMiB: number;
  /** True if `cores` was declared, so that each node reserves them. */
  reservesCores?: boolean;
  /** The node that starts the job sets this, and gives it its own /proc and range of process IDs. No other job can move. */
  hasOwnProc?: boolean;
  requirements?: Requirements;
};

/** `balancingMoves`: automatic moves in a row, each of which doubles the wait for the next. */
export type JobHistory = { moves: number; balancingMoves: number; cpuSeconds: number };

export type MoveCause = "request" | "drain" | "balance";

export type Offer = {
  move: string;
  cause: MoveCause;
  job: JobDescription;
  history: JobHistory;
  /** What the job uses now. */
  needs: { cores: number; memoryMiB: number };
  cpu: CpuFeatures;
  /** Inodes of the job's pipes, by which CRIU's images name them. */
  pipes: readonly string[];
  /** The deleted file from which the job's init runs (agent/native/mexecd/migratable.c). */
  initFile: string;
  /** The size of the job's temporary files, by directory. */
  temporaryBytes: Readonly<Record<string, number>>;
  /** The number of the job's processes. */
  processes: number;
  /** The target declines if the job would cost more there (balance.ts). */
  maxCost?: number;
  handover?: Handover | undefined;
};

/** Passes what is left of a job's time limit, and the record of a detached one, to its next node. */
export type Handover = { ticket?: unknown; timeoutMs?: number | undefined };

/** The first message of a channel of kind `migration`. */
export type Hello =
  | { type: "start"; job: JobDescription; reservation: number; handover?: Handover | undefined }
  | { type: "attach"; job: string; move: string }
  | { type: "offer"; offer: Offer }
  | { type: "query"; move: string };

/** Messages between the source and the target. */
export const moveMessage = {
  /** Source: start a page server for the next dump. */
  round: 1,
  /** Both: bytes between `criu dump` and `criu page-server`. */
  pages: 2,
  /** Source: a file name, NUL, and bytes to append to that image file. */
  file: 3,
  /** Source: mexecd's snapshot of the streams. All images have been sent. */
  snapshot: 4,
  /** Source: the frames that arrived for the job after the snapshot (frame-queue.ts). */
  commit: 5,
  /** Source: the job's open files (file-identities.ts), as JSON. */
  identities: 6,
  /** Source: the job's temporary files (`TemporaryTree` of local-files.ts), as JSON. */
  trees: 7,
  /** Source: a part of the tar archive of those files. */
  archive: 8,
  accepted: 16,
  listening: 17,
  restored: 18,
  started: 19,
  /** Target: the reason. */
  declined: 20,
  /** Target, in reply to a query: it does not know the move, as after a restart. */
  unknown: 21,
  /** Target: the restore is still copying memory. */
  progress: 22,
  /** Target, before `declined`: one of `declineCodes`, if any applies. */
  declineCode: 23,
} as const;

/** Messages between the home node and a node that has the job, besides the job's own frames (local/frames.ts). */
export const linkMessage = {
  /** Node: the ID of the move. */
  pause: 64,
  /** Node: the job runs here. */
  active: 65,
  /** Target: asks for another `welcome`. */
  confirm: 66,
  /** Home: the link is ready. */
  welcome: 80,
  /** Home: the ID of the move, whose target is connected or not. */
  ready: 81,
  notReady: 82,
  /** Home: the job runs on the target. */
  released: 83,
} as const;

/**
 * The causes of a decline on which the source acts. `cpu`: the job cannot continue on the target's CPU. `not-better`: an automatic
 * move is not worthwhile, which is no error.
 */
export const declineCodes = ["cpu", "not-better"] as const;

export type DeclineCode = (typeof declineCodes)[number];

export const noBytes: Uint8Array = new Uint8Array();

export function decodeUtf8(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** Parses a hello. Throws if it is of another version of the protocol. */
export function parseHello(bytes: Uint8Array): unknown {
  const hello = JSON.parse(decodeUtf8(bytes)) as { version: unknown };
  if (hello.version !== protocolVersion)
    throw new Error("its agent is from another release, with a different migration protocol");
  return hello;
}
