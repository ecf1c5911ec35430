import type { Member } from "../../../common/membership.ts";
import type { LocalConnection } from "../local/native.ts";
import type { LocalRequest } from "../local/server.ts";
import type { Channel } from "../peers/channel.ts";
import type { PathComparison } from "../shared/path-comparison.ts";
import type { Client } from "./client.ts";
import type { JobRecord } from "./job-record.ts";
import type { RunRequest } from "./run-request.ts";
import type { Selection } from "./selection.ts";
import type { JobWords } from "./sending.ts";

/** The interface of agent/cluster/migration, which is a separate bundle so that an agent without migratable jobs does not load it. */
export type Migration = {
  submit: (client: Client, request: RunRequest, selection: Selection, job: JobWords) => Promise<void>;
  /** Takes a channel of kind `migration`. */
  take: (channel: Channel, hello: Uint8Array, from: Member) => void;
  /** Takes a channel of kind `migration-request`. */
  answer: (channel: Channel, hello: Uint8Array) => void;
  /** Serves `mexec --migrate`. */
  migrate: (connection: LocalConnection, request: LocalRequest) => Promise<void>;
  /** Signals a job on any node. Returns why not, or undefined. */
  signal: (job: string, signal: number, uid: number) => Promise<string | undefined>;
  /** The migratable jobs on this node. */
  list: () => Promise<JobRecord[]>;
  endGuests: (reason: string) => void;
  /** How many jobs have moved while their mexec runs on this machine. */
  movedAway: () => number;
};

/** Which directories and files jobs can use on other nodes. */
export type Sharing = {
  isShared: (path: string) => boolean;
  isSharedWith: (member: number, path: string) => Promise<boolean>;
  comparison: PathComparison;
};

/** `load` loads it on the first call. */
export type LazyMigration = { load: () => Migration; loaded: () => Migration | undefined };
