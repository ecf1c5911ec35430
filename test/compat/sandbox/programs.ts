/** Runs the CLI, the other programs and the head of a checkout. */
import { execa } from "execa";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { scaled } from "../../support/general/time-limit.ts";
import { readResponse, sendToSocket } from "./http.ts";
import { backendPort, checkout } from "./layout.ts";

export type Output = { exit: number; stdout: string; stderr: string };

let runs = 0;

/** Evaluates the CLI's entry point again in this process. Its imports stay loaded, so a run takes milliseconds. */
export async function runCli(argv: readonly string[], env: Record<string, string> = {}): Promise<Output> {
  const main = join(checkout, "server/cli/main.ts");
  const captured = { stdout: "", stderr: "" };
  const names = ["stdout", "stderr"] as const;
  for (const name of names) {
    process[name].setMaxListeners(0).write = (chunk: string | Uint8Array) => {
      captured[name] += Buffer.from(chunk).toString();
      return true;
    };
  }
  process.setMaxListeners(0);
  process.argv = [process.execPath, main, ...argv];
  Object.assign(process.env, env);
  try {
    runs += 1;
    const timeout = delay(60_000, "timeout", { ref: false });
    const result: unknown = await Promise.race([import(`${pathToFileURL(main).href}?run=${runs}`), timeout]);
    if (result === "timeout") throw new Error("the command did not finish");
    return { exit: Number(process.exitCode ?? 0), ...captured };
  } finally {
    process.exitCode = 0;
    for (const name of Object.keys(env)) Reflect.deleteProperty(process.env, name);
    for (const name of names) Reflect.deleteProperty(process[name], "write");
  }
}

function onHead([program = "", ...argv]: readonly string[], wrapper: string[] = []): string[] {
  return ["netns", "exec", "head", ...wrapper, join(checkout, "scripts", program), ...argv];
}

/** Returns false if the file does not appear within a minute. */
export async function waitForFile(file: string): Promise<boolean> {
  for (let attempt = 0; attempt < scaled(600) && !existsSync(file); attempt += 1) await delay(100);
  return existsSync(file);
}

export async function runProgram({
  argv,
  input = "",
  until,
  untilFile,
}: {
  argv: readonly string[];
  input?: string;
  until?: "line";
  untilFile?: string;
}): Promise<Output> {
  const child = execa("ip", onHead(argv), {
    input,
    reject: false,
    stripFinalNewline: false,
    timeout: scaled(60_000),
  });
  if (until === "line") child.stdout.once("data", () => child.kill("SIGINT"));
  if (untilFile !== undefined && (await waitForFile(untilFile))) child.kill("SIGINT");
  const { exitCode, stdout, stderr } = await child;
  return { exit: exitCode ?? -1, stdout, stderr };
}

let head: (Promise<{ exitCode?: number }> & { kill: (signal: "SIGTERM") => boolean }) | undefined;

/** Starts the head and waits until all its services have started. */
export async function startHead(argv: readonly string[]): Promise<void> {
  const imports = ["clock.ts", "trace-routes.ts"].map(
    (file) => `--import=${import.meta.resolve(`./${file}`)}`,
  );
  // The agent needs cgroup v2, which `ip netns exec` unmounts. Only the sandbox's own cgroup is visible.
  const wrapper = ["sh", "-c", 'mount -t cgroup2 none /sys/fs/cgroup && exec "$@"', "sh"];
  const child = execa("ip", onHead(["provision", ...argv], wrapper), {
    reject: false,
    all: true,
    forceKillAfterDelay: 60_000,
    stdin: "ignore",
    env: { NODE_OPTIONS: [process.env["NODE_OPTIONS"], ...imports].join(" ") },
  });
  head = child;
  let log: string | undefined;
  void child.then(({ all }) => (log = all));
  for (let attempt = 0; attempt < scaled(1200); attempt += 1) {
    if (log !== undefined) throw new Error(`the head exited: ${log}`);
    if (await isReady()) return;
    await delay(100);
  }
  throw new Error("the head did not start");
}

type Part = { name: string; state: string };

async function isReady(): Promise<boolean> {
  const response = await sendToSocket("GET", "/api/v1/status").then(readResponse, () => undefined);
  const status = response?.["json"] as { running?: boolean; parts: Part[] } | undefined;
  return status?.running === true && status.parts.every(hasStarted);
}

/** The front end reports a failure until HAProxy knows a backend. */
function hasStarted({ name, state }: Part): boolean {
  return name === "frontend" ? state === "running" : state !== "starting" && state !== "stopped";
}

/** Serves the stored HTTP service. It is a process of its own, because commands block the driver's event loop. */
export function startBackend(): void {
  const script = `http.createServer((request, response) => response.end()).listen(${backendPort})`;
  void execa(process.execPath, ["--eval", script], { stdio: "ignore", reject: false });
}

/** Stops the head, if it is running, and returns its exit status. */
export async function stopHead(): Promise<number> {
  head?.kill("SIGTERM");
  const result = await head;
  head = undefined;
  return result?.exitCode ?? -1;
}

/** Kills the programs that outlive a head, such as HAProxy, so that the next suite starts without them. */
export async function killLeftovers(): Promise<void> {
  const { stdout } = await execa`ip netns pids head`;
  const pids = stdout.split("\n").filter((pid) => pid !== "");
  if (pids.length > 0) await execa({ reject: false })`sh -c ${'kill -KILL "$@"'} sh ${pids}`;
}
