import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Readable } from "node:stream";
import { limits } from "../../../lib/limits.ts";
import type { NodeResponse } from "../../../model/responses/nodes.ts";
import { hostKeyOption } from "../../../model/ssh-options.ts";
import { signalGroup } from "../../../os/processes.ts";

export type ExecResult = {
  name: string;
  /** The exit status of ssh: that of the command, or 255 if the connection has failed. Absent if ssh was stopped. */
  status?: number;
  stdout: string;
  stderr: string;
  /** Set if a part of the output was dropped. */
  truncated?: true;
  /** Why the command has not succeeded. */
  error?: string;
};

export const sshFailed = 255;

/** The user's own configuration still applies, for example for a jump host, but cannot weaken the check of the host key. */
const sshOptions = [
  "BatchMode=yes",
  "StrictHostKeyChecking=yes",
  "UserKnownHostsFile=/dev/null",
  "GlobalKnownHostsFile=/dev/null",
  "ConnectTimeout=20",
  // Ends the session of a node that loses power, after 30 s.
  "ServerAliveInterval=10",
  "LogLevel=ERROR",
];

/** Runs one command on nodes as root, with one ssh process for each. */
export class SshCommand {
  readonly #ssh: readonly string[];
  readonly #command: string;
  #freeBytes: number = limits.execOutputBytes;

  /** `ssh` is the program with its first arguments. */
  constructor(ssh: readonly string[], command: string) {
    this.#ssh = ssh;
    this.#command = command;
  }

  /** Kills ssh when `signal` aborts, and returns the output so far. The reason of the signal becomes the error. */
  async run(
    node: Pick<NodeResponse, "name" | "ip" | "sshHostKey">,
    signal: AbortSignal,
  ): Promise<ExecResult> {
    const [file = "", ...first] = this.#ssh;
    const options = [...sshOptions, hostKeyOption(node)].flatMap((option) => ["-o", option]);
    // Its own process group includes a ProxyCommand, which would otherwise keep the pipes open.
    const child = spawn(file, [...first, "-T", ...options, "-l", "root", "--", node.ip, this.#command], {
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    const [stdout, stderr] = [this.#collect(child.stdout), this.#collect(child.stderr)];
    const kill = (): void => signalGroup(child.pid, "SIGKILL");
    signal.addEventListener("abort", kill);
    const [status, killedBy] = (await once(child, "close").finally(() =>
      signal.removeEventListener("abort", kill),
    )) as [number | null, string | null];
    const stop = signal.aborted ? String(signal.reason) : `ssh was killed by ${killedBy}`;
    return {
      name: node.name,
      ...(status !== null && { status }),
      stdout: Buffer.concat(stdout.chunks).toString(),
      stderr: Buffer.concat(stderr.chunks).toString(),
      ...((stdout.isCut || stderr.isCut) && { truncated: true }),
      ...(status !== 0 && { error: status === null ? stop : `exit status ${status}` }),
    };
  }

  /** Reads beyond the limit too, so that the command can finish. */
  #collect(stream: Readable): { chunks: Buffer[]; isCut: boolean } {
    const output = { chunks: [] as Buffer[], isCut: false };
    let freeBytes: number = limits.execNodeOutputBytes;
    stream.on("data", (chunk: Buffer) => {
      const kept = chunk.subarray(0, Math.min(freeBytes, this.#freeBytes));
      if (kept.length > 0) output.chunks.push(kept);
      freeBytes -= kept.length;
      this.#freeBytes -= kept.length;
      output.isCut ||= kept.length < chunk.length;
    });
    return output;
  }
}
