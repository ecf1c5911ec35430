import { mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { endProcesses, identify, isRunning, type ProcessIdentity, startDetached } from "../os/processes.ts";
import { chrootDirectory, type WorkerAccount } from "./haproxy-config.ts";
import { masterSocket, type RuntimeApi } from "./runtime-api.ts";

// HAProxy runs in master-worker mode, in its own session and with a log file instead of a pipe, so it outlives the head.
// It writes its own PID file, by which the next head finds it.

const configFile = "haproxy.cfg";
const pidFile = "haproxy.pid";
const logFile = "haproxy.log";

const maxLogBytes = 8 * 1024 * 1024;
const loadTimeoutMs = 60_000;
const stopTimeoutMs = 5000;

export const missingHaproxy = "HAProxy is not installed on the head; install the package haproxy";

/** A rendered configuration and the digest that HAProxy reports once it has loaded it. */
export type Rendered = { text: string; digest: string };

type Installation = { program: string; directory: string; api: RuntimeApi };

/** Returns the master process that runs with this directory. */
export function findHaproxy(directory: string): ProcessIdentity | undefined {
  const pid = Number.parseInt(readOrEmpty(join(directory, pidFile)), 10);
  // After a reboot, the number belongs to another process.
  const isOurs = readOrEmpty(`/proc/${pid}/cmdline`).includes(`\0-C\0${directory}\0`);
  return isOurs ? identify(pid) : undefined;
}

/** Stops HAProxy and closes its connections. */
export async function stopHaproxy(directory: string): Promise<void> {
  const master = findHaproxy(directory);
  if (master === undefined) return;
  await endProcesses([master], stopTimeoutMs);
  try {
    // A worker that hangs would keep the ports. The workers are in the master's process group.
    process.kill(-master.pid, "SIGKILL");
  } catch {
    // None is left.
  }
}

/** Returns the account `haproxy` of Debian's package, or else `nobody`. Only root can change to another account. */
export function workerAccount(): WorkerAccount | undefined {
  if (process.getuid?.() !== 0) return undefined;
  const [, uid = 65_534, gid = 65_534] =
    /^haproxy:[^:]*:(\d+):(\d+):/m.exec(readOrEmpty("/etc/passwd")) ?? [];
  return { uid: Number(uid), gid: Number(gid) };
}

/** Writes a configuration next to the one in use and checks it. @returns its path @throws with HAProxy's errors */
export async function checkConfig(program: string, directory: string, text: string): Promise<string> {
  const name = `${configFile}.new`;
  writeFileSync(join(directory, name), text, { mode: 0o600 });
  const options = { reject: false, all: true, stdin: "ignore", timeout: loadTimeoutMs } as const;
  const result = await execa(program, ["-c", "-C", directory, "-f", name], options);
  if (!result.failed) return join(directory, name);
  throw new Error(`HAProxy rejects the configuration: ${alertsIn(result.all) ?? result.shortMessage}`);
}

/** Starts HAProxy and waits until it serves. @throws with HAProxy's errors */
export async function startHaproxy(installation: Installation, config: Rendered): Promise<void> {
  const { program, directory } = installation;
  mkdirSync(join(directory, chrootDirectory), { recursive: true, mode: 0o500 });
  renameSync(await checkConfig(program, directory, config.text), join(directory, configFile));
  const log = join(directory, logFile);
  if (sizeOf(log) > maxLogBytes) renameSync(log, `${log}.1`);
  const logOffset = sizeOf(log);
  rmSync(join(directory, pidFile), { force: true });
  const socket = `unix@${masterSocket},mode,600`;
  const argv = [program, "-W", "-C", directory, "-f", configFile, "-p", pidFile, "-S", socket];
  const master = await startDetached(argv, log);
  if (await hasLoaded(installation, master, config.digest, 0)) return;
  await endProcesses([master], stopTimeoutMs);
  throw new Error(`HAProxy did not start: ${loggedAlerts(log, logOffset)}`);
}

/** Replaces the configuration without closing a connection. @throws if HAProxy keeps the previous one */
export async function reloadHaproxy(
  installation: Installation,
  master: ProcessIdentity,
  config: Rendered,
): Promise<void> {
  const { program, directory, api } = installation;
  const [file, log] = [join(directory, configFile), join(directory, logFile)];
  const checked = await checkConfig(program, directory, config.text);
  const { failedReloads } = await api.processes();
  const [previous, logOffset] = [readOrEmpty(file), sizeOf(log)];
  renameSync(checked, file);
  await api.requestReload();
  if (await hasLoaded(installation, master, config.digest, failedReloads)) return;
  writeFileSync(file, previous);
  throw new Error(`HAProxy keeps its previous configuration: ${loggedAlerts(log, logOffset)}`);
}

async function hasLoaded(
  { api }: Installation,
  master: ProcessIdentity,
  digest: string,
  earlierFailures: number,
): Promise<boolean> {
  const deadline = performance.now() + loadTimeoutMs;
  while (isRunning(master) && performance.now() < deadline) {
    try {
      const { worker, failedReloads } = await api.processes();
      if (failedReloads > earlierFailures) return false;
      if (worker !== undefined && (await api.loadedConfig(worker)).digest === digest) return true;
    } catch {
      // The master does not respond while it loads a configuration.
    }
    await sleep(25);
  }
  return false;
}

function loggedAlerts(log: string, offset: number): string {
  return alertsIn(readOrEmpty(log, "latin1").slice(offset)) ?? `see ${log}`;
}

/** Returns the first messages of the form `[ALERT]    (123) : config : text`. */
function alertsIn(output: string): string | undefined {
  const alerts = [...output.matchAll(/^\[ALERT\][^:]*: (?:config : )?(.*)$/gm)].map((match) => match[1]);
  return alerts.length === 0 ? undefined : alerts.slice(0, 2).join(" ");
}

function sizeOf(file: string): number {
  return statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}

function readOrEmpty(file: string, encoding: BufferEncoding = "utf8"): string {
  try {
    return readFileSync(file, encoding);
  } catch {
    return "";
  }
}
