import { existsSync, mkdirSync } from "node:fs";
import path from "node:path";
import type { Log } from "../../base/lib/log.ts";
import { readRecord } from "../../base/os/child.ts";
import {
  daemonsNamed,
  isRunning,
  openFilesOf,
  type ProcessIdentity,
  requireProgram,
  run,
} from "../../base/os/processes.ts";
import { Supervisor } from "../../base/os/supervisor.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

/** Debian's mount point for the file system through which the kernel reaches nfsdcld. */
const pipeDirectory = "/run/rpc_pipefs";

/**
 * Returns a supervisor for nfsdcld(8), or undefined if the machine runs its own. nfsdcld records the clients of the kernel's
 * server, which lets only recorded clients reclaim their locks after a restart. It must start before the server's threads.
 */
export function lockRecorder(directory: string, searchPath: string, log: Log): Supervisor | undefined {
  const record = path.join(directory, "nfsdcld.json");
  if (daemonsNamed("nfsdcld").length > 0 && !isRunning(readRecord(record)?.process)) return undefined;
  return new Supervisor(
    {
      name: "nfsdcld",
      command: async () => {
        const file = requireProgram("nfsdcld", "nfs-kernel-server", searchPath);
        for (const each of [directory, pipeDirectory]) mkdirSync(each, { recursive: true, mode: 0o700 });
        if (!existsSync(path.join(pipeDirectory, "nfsd"))) {
          // Mounting loads the module sunrpc, which the file system belongs to.
          await run(["mount", "-t", "rpc_pipefs", "sunrpc", pipeDirectory]);
        }
        return { file, args: ["-F", "-p", pipeDirectory] };
      },
      checkStart: async () => {
        if (!daemonsNamed("nfsdcld").some(awaitsKernel))
          throw new Error("it is not waiting for the kernel yet");
      },
      outlivesHead: { record, logFile: path.join(directory, "nfsdcld.log") },
    },
    log,
  );
}

export function recorderProblem(failure: string): HeadProblem {
  return { kind: "nfs-recovery", subject: "recorder", text: `locks will not survive a restart: ${failure}` };
}

/** Returns true once nfsdcld has opened its database and watches for the kernel's pipe. The kernel waits only 1 s for that. */
function awaitsKernel({ pid }: ProcessIdentity): boolean {
  return openFilesOf(pid).includes("anon_inode:inotify");
}
