import path from "node:path";
import type { Log } from "../../base/lib/log.ts";
import { defaultLimits, type Program } from "../../base/os/program.ts";
import { Supervisor, type SupervisorStatus } from "../../base/os/supervisor.ts";
import type { NfsBackend } from "./backend.ts";
import type { Probe } from "./probe.ts";

export type NfsProgramDeps = {
  backend: NfsBackend;
  probe: Pick<Probe, "alive">;
  directory: string;
  searchPath: string;
  endsWithHead?: boolean;
};

/** The part of the NFS component that keeps a server running, or observes one. */
export type RunningServer = {
  /** @throws AppError if the server cannot be started */
  start: () => Promise<void>;
  stop: () => Promise<void>;
  /** Leaves the server to the next head. */
  leave: () => Promise<void>;
  status: () => SupervisorStatus;
  /** True if a previous head had left the server running. */
  readonly hasInherited: boolean;
};

export function supervised(program: Program, log: Log): RunningServer {
  const supervisor = new Supervisor(program, log);
  return {
    start: () => supervisor.apply(),
    stop: () => supervisor.stop(),
    leave: () => supervisor.leave(),
    status: () => supervisor.status(),
    get hasInherited() {
      return supervisor.hasInherited;
    },
  };
}

export function recordFile(directory: string): string {
  return path.join(directory, "child.json");
}

/** Declares the NFS server for the supervisor. Nodes have their roots on it, so it outlives a head that is killed. */
export function nfsProgram(deps: NfsProgramDeps): Program {
  const { backend, probe, directory, searchPath, endsWithHead = false } = deps;
  let usesForeign = false;
  // The search reads every process of the machine, so a good result holds until the next maintenance.
  let isSearchDue = true;
  return {
    name: "the NFS server",
    command: async () => {
      await backend.prepare();
      const foreign = backend.findForeign?.();
      usesForeign = foreign !== undefined;
      const env = { ...backend.context?.env, PATH: searchPath };
      return { ...backend.command, ...backend.context, env, foreign };
    },
    checkHealth: async () => {
      if (isSearchDue && usesForeign !== (backend.findForeign?.() !== undefined))
        throw new Error(`the machine's own rpc.mountd has ${usesForeign ? "exited" : "started"}`);
      isSearchDue = false;
      const result = await probe.alive();
      if (!result.ok) throw new Error(result.message);
    },
    maintain: async () => {
      isSearchDue = true;
      return undefined;
    },
    digest: () => backend.digest,
    outlivesHead: { record: recordFile(directory), logFile: backend.logFile, endsWithHead },
    release: backend.release,
    // A handover waits for the stop, and nodes send the writes that they have not committed again.
    limits: { stopMs: backend.stopMs ?? (endsWithHead ? 100 : defaultLimits.stopMs) },
  };
}
