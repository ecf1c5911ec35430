import { spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { withoutHead } from "./in-process.ts";

/** The compile cache of scripts/provision, which halves the start time of a command. */
const compileCache = resolve(import.meta.dirname, "../../../.node/compile-cache");

const main = resolve(import.meta.dirname, "../../../server/cli/main.ts");

type Outcome = { status: number | null; signal: string | null; stdout: string; stderr: string };

type RunOptions = {
  env?: Readonly<Record<string, string>>;
  /** The text on standard input. */
  input?: string;
  /** Makes file modes and the restriction of low ports apply, even to root. */
  confined?: boolean;
  /** SIGINT, or `signals`, are sent when standard output or error has this text. */
  interruptAt?: string;
  signals?: readonly NodeJS.Signals[];
};

/** Runs a command in its own process, without a terminal. `provision` of in-process.ts is much cheaper. */
export async function spawnProvision(words: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const command = [process.execPath, "--disable-warning=ExperimentalWarning", main, ...words];
  const [file = "", ...args] = options.confined === true ? [...withoutPrivileges(), ...command] : command;
  const child = spawn(file, args, {
    stdio: [options.input === undefined ? "ignore" : "pipe", "pipe", "pipe"],
    env: {
      PATH: process.env["PATH"],
      TZ: "UTC",
      NODE_COMPILE_CACHE: compileCache,
      ...withoutHead,
      ...options.env,
    },
  });
  child.stdin?.end(options.input);
  let stdout = "";
  let stderr = "";
  let interrupted = options.interruptAt === undefined;
  const interrupt = (): void => {
    if (interrupted || !(stdout + stderr).includes(options.interruptAt ?? "")) return;
    interrupted = true; // A second SIGINT would end the command at once.
    for (const signal of options.signals ?? (["SIGINT"] as const)) child.kill(signal);
  };
  child.stdout.on("data", (chunk: Buffer) => {
    stdout += chunk.toString();
    interrupt();
  });
  child.stderr.on("data", (chunk: Buffer) => {
    stderr += chunk.toString();
    interrupt();
  });
  const [status, signal] = (await once(child, "close")) as [number | null, string | null];
  return { status, signal, stdout, stderr };
}

/** Returns a prefix that drops root's capabilities to override file modes and to bind low ports. */
function withoutPrivileges(): readonly string[] {
  if (process.getuid?.() !== 0) return [];
  return ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-net_bind_service", "--"];
}
