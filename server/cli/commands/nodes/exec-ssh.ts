import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Readable, Writable } from "node:stream";
import { type NodeOutput, OutputCollector } from "../../../../common/fold-outputs.ts";
import { messageOf } from "../../../base/lib/errors.ts";
import { limits } from "../../../base/lib/limits.ts";
import type { NodeResponse } from "../../../state/model/responses/nodes.ts";
import { hostKeyOption } from "../../../state/model/ssh-options.ts";
import { signalGroup } from "../../../base/os/processes.ts";
import { frameOf, guarded } from "./exec-guard.ts";
import type { ExecInput } from "./exec-input.ts";

export type ExecResult = {
  name: string;
  /** The exit status of ssh: that of the command, or 255 if the connection has failed. Absent if ssh was stopped. */
  status?: number;
  stdout: NodeOutput;
  stderr: NodeOutput;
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
  // A shared connection would skip that check, and would keep the session open after ssh is killed.
  "ControlPath=none",
  // Other values of these would skip the command, drop its input, add to its output or return before it ends.
  "SessionType=default",
  "RemoteCommand=none",
  "StdinNull=no",
  "PermitLocalCommand=no",
  "ForkAfterAuthentication=no",
  "ConnectTimeout=20",
  // These end the session of a node that loses power, after 30 s.
  "ServerAliveInterval=10",
  "ServerAliveCountMax=3",
  "LogLevel=ERROR",
];

/** Runs one command on nodes as root, with one ssh process for each. */
export class SshCommand {
  readonly #ssh: readonly string[];
  readonly #command: string;
  readonly #input: ExecInput | undefined;
  #freeBytes: number = limits.execOutputBytes;

  /** `ssh` is the program with its first arguments. */
  constructor(ssh: readonly string[], command: string, input: ExecInput | undefined) {
    this.#input = input;
    this.#ssh = ssh;
    this.#command = input === undefined ? command : guarded(command);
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
      stdio: ["pipe", "pipe", "pipe"],
    });
    const [stdout, stderr] = [this.#collect(child.stdout), this.#collect(child.stderr)];
    let stoppedBy: string | undefined;
    const stop = (reason: string): void => {
      stoppedBy ??= reason;
      signalGroup(child.pid, "SIGKILL");
      // A helper that has left the process group, such as a jump host's shared connection, may still hold the pipes.
      setTimeout(() => child.stdio.forEach((pipe) => pipe?.destroy()), 1000).unref();
    };
    const abort = (): void => stop(String(signal.reason));
    signal.addEventListener("abort", abort);
    this.#send(child.stdin).catch((error: unknown) => {
      if (!child.stdin.destroyed) stop(`the input is incomplete: ${messageOf(error)}`);
    });
    const [status, killedBy] = (await once(child, "close").finally(() =>
      signal.removeEventListener("abort", abort),
    )) as [number | null, string | null];
    const error = status === null ? (stoppedBy ?? `ssh was killed by ${killedBy}`) : `exit status ${status}`;
    return {
      name: node.name,
      ...(status !== null && { status }),
      stdout: stdout.outputOf(node.name),
      stderr: stderr.outputOf(node.name),
      ...(status !== 0 && { error }),
    };
  }

  /** Copies the input to ssh. A command may exit without reading all of it, so a failed write is not an error. */
  async #send(pipe: Writable): Promise<void> {
    pipe.on("error", () => undefined);
    for await (const chunk of this.#input?.read() ?? []) {
      const failure = await new Promise((resolve) => void pipe.write(frameOf(chunk), resolve));
      if (failure instanceof Error) return;
    }
    pipe.end(this.#input && frameOf(Buffer.alloc(0)));
  }

  /** Reads beyond the limit too, so that the command can finish. */
  #collect(stream: Readable): OutputCollector {
    const output = new OutputCollector();
    let freeBytes: number = limits.execNodeOutputBytes;
    stream.on("data", (chunk: Buffer) => {
      const kept = output.add(chunk, Math.min(freeBytes, this.#freeBytes));
      freeBytes -= kept;
      this.#freeBytes -= kept;
    });
    return output;
  }
}
