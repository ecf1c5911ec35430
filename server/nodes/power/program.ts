import { AppError } from "../../base/lib/errors.ts";
import type { ConsoleLink } from "../../state/model/power.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";
import { execa } from "../../base/os/execa.ts";
import { signalGroup } from "../../base/os/processes.ts";
import { quoted } from "./failures.ts";

/** A command line. Passwords go in `env`, because every user of the head can read the arguments of a process. */
export type Program = {
  file: string;
  args: readonly string[];
  env: Readonly<Record<string, string>>;
  maxOutputBytes?: number;
};

/** `errors` is all of standard error, or the exit status if that is empty. It may contain secrets. */
export type ProgramResult = { ok: boolean; output: string; errors: string };

const defaultOutputBytes = 64 * 1024;

/** Runs a program to its end. When `signal` aborts, kills it with all its children. */
export async function runProgram(
  { file, args, env, maxOutputBytes = defaultOutputBytes }: Program,
  signal: AbortSignal,
): Promise<ProgramResult> {
  signal.throwIfAborted();
  const child = execa(file, args, {
    env,
    stdin: "ignore",
    reject: false,
    detached: true,
    maxBuffer: maxOutputBytes,
  });
  const kill = (): void => signalGroup(child.pid, "SIGKILL");
  signal.addEventListener("abort", kill);
  const result = await child;
  signal.removeEventListener("abort", kill);
  signal.throwIfAborted();
  if (child.pid === undefined)
    throw new AppError("environment", `cannot start ${file}: ${result.code ?? "unknown error"}`);
  if (result.isMaxBuffer)
    return { ok: false, output: "", errors: `the program printed more than ${maxOutputBytes / 1024} KiB` };
  const errors = result.stderr.trim() || `exit status ${result.exitCode ?? result.signal}`;
  return { ok: !result.failed, output: result.stdout, errors };
}

/** Starts a program whose standard input and output are a serial console. Its errors are shown without the secrets of `bmc`. */
export function consoleProgram(
  { file, args, env }: Program,
  bmc: Bmc,
  onData: (bytes: Buffer) => void,
): ConsoleLink {
  const child = execa(file, args, { env, reject: false, buffer: false, detached: true });
  let errors = "";
  child.stdout.on("data", onData);
  child.stderr.on("data", (chunk: Buffer) => (errors = (errors + chunk.toString()).slice(-2000)));
  child.stdin.on("error", () => undefined);
  const ended = child.then(({ code }) =>
    child.pid === undefined
      ? `cannot start ${file}: ${code}`
      : quoted(lastLine(errors), bmc) || "the connection was closed",
  );
  return {
    ended,
    write: (bytes) => {
      // Like a serial line, it loses input that nothing reads.
      if (child.stdin.writableLength < defaultOutputBytes) child.stdin.write(bytes);
    },
    close: async () => {
      signalGroup(child.pid, "SIGKILL");
      await ended;
    },
  };
}

export function lastLine(text: string): string {
  return text.trim().split("\n").at(-1)?.trim() ?? "";
}
