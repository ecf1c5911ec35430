import { AppError } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import type { Explanation } from "../../state/model/explanation.ts";
import type { Command, ProcessIdentity } from "../../base/os/processes.ts";

/**
 * One of the two NFS servers. The kernel's server has no process of its own, so its command is rpc.mountd, which the kernel
 * needs to decide who may mount an export.
 */
export type NfsBackend = {
  name: BackendName;
  command: Command;
  /** Working directory and additional environment of the command. */
  context?: { cwd: string; env: Readonly<Record<string, string>> };
  /** Hash of the server's configuration without its clients. A running server with a different digest is restarted. */
  digest: string;
  /** Receives the server's output. */
  logFile: string;
  /** Returns a process of the machine's own NFS service that does the command's work. The command must not run beside it. */
  findForeign?: () => ProcessIdentity | undefined;
  /** Replaces the supervisor's limit of this name. */
  stopMs?: number;
  /** Runs before every start of the command. */
  prepare: () => Promise<void>;
  /** Restores exports that were removed while the server runs. */
  repair: () => Promise<void>;
  /** Applies the current clients without interrupting any. `pid` is the command's process. Returns false if they were unchanged. */
  update: (pid: number | undefined) => Promise<boolean>;
  /** Returns why exports are missing or have an outdated list of clients, by their paths. `update` retries them. */
  refusals?: () => ReadonlyMap<string, string>;
  /** Returns the server's own reason for not serving an export, if it has given one. */
  explain: (path: string) => Explanation | undefined;
  /** Removes what remains after the process has ended. */
  release: () => Promise<void>;
};

export type BackendName = "ganesha" | "kernel";

/** Runs a short command. Tests replace it, because the kernel's commands cannot run on every machine. */
export type Run = (command: Command) => Promise<{ exitCode: number; output: string }>;

/** Longer than any of these commands takes on a healthy machine. */
const commandTimeoutMs = 30_000;

export function runIn(searchPath: string): Run {
  return async ({ file, args }) => {
    const result = await execa(file, args, {
      all: true,
      reject: false,
      stdin: "ignore",
      timeout: commandTimeoutMs,
      env: { PATH: searchPath },
    });
    return {
      exitCode: result.exitCode ?? -1,
      output: result.all === "" ? (result.shortMessage ?? "") : result.all,
    };
  };
}

export async function runOrThrow(run: Run, command: Command): Promise<void> {
  const { exitCode, output } = await run(command);
  if (exitCode === 0) return;
  const line = [command.file, ...command.args.slice(0, 20)].join(" ");
  const detail = output.trim() === "" ? `exit status ${exitCode}` : output.trim();
  throw new AppError("environment", `"${line}" failed: ${detail}`, {
    hint: 'set nfs.backend to "ganesha" to use NFS-Ganesha instead of the kernel NFS server',
  });
}
