import { open } from "node:fs/promises";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { type LoadedConfig, parseDescription, serviceOfProxy } from "./haproxy-config.ts";

// A client of HAProxy's master CLI, which also forwards commands to the workers (HAProxy's management.txt, section 9).

export const masterSocket = "master.sock";

/** `oldWorkers` finish the connections that they had before a reload. */
export type Processes = { worker: number | undefined; oldWorkers: readonly number[]; failedReloads: number };

/** One server in `show stat`. */
export type ServerStatus = {
  service: string;
  name: string;
  /** `unchecked`: no health check has finished yet. `disabled`: in maintenance, as it is just after being added. */
  health: "up" | "down" | "unchecked" | "disabled";
  /** The result of the last health check. */
  checkResult: string;
  weight: number;
  connections: number;
  requestsPerSecond: number;
  requests: number;
};

export class RuntimeApi {
  readonly #directory: string;
  readonly #timeoutMs: number;

  constructor(directory: string, timeoutMs = 10_000) {
    this.#directory = directory;
    this.#timeoutMs = timeoutMs;
  }

  async processes(): Promise<Processes> {
    return parseProcesses(await this.#send("show proc"));
  }

  /** Like `processes`. @throws if there is no current worker */
  async workers(): Promise<Processes & { worker: number }> {
    const { worker, ...rest } = await this.processes();
    if (worker === undefined) throw new Error("it has no worker process");
    return { worker, ...rest };
  }

  async loadedConfig(worker: number): Promise<LoadedConfig> {
    const info = await this.command(worker, "show info");
    const description = /^description: (.*)$/im.exec(info)?.[1];
    if (description === undefined) throw new Error(`unexpected response to show info: ${info.slice(0, 200)}`);
    return parseDescription(description);
  }

  async servers(worker: number): Promise<ServerStatus[]> {
    return parseServers(await this.command(worker, "show stat -1 4 -1"));
  }

  /** Returns the worker's response. */
  command(worker: number, command: string): Promise<string> {
    return this.#send(`@!${worker} ${command}`);
  }

  /** HAProxy 2.6 closes the connection without a result, so the caller checks what is loaded afterwards. */
  async requestReload(): Promise<void> {
    await this.#send("reload").catch(() => "");
  }

  async #send(line: string): Promise<string> {
    // The path of a socket is limited to 107 bytes, which the state directory alone may exceed.
    await using directory = await open(this.#directory);
    const socket = connect(`/proc/self/fd/${directory.fd}/${masterSocket}`);
    socket.setTimeout(this.#timeoutMs, () => socket.destroy(new Error("timed out")));
    socket.end(`${line}\n`);
    return (await text(socket)).trim();
  }
}

/** Parses the response to `show proc`. */
function parseProcesses(response: string): Processes {
  if (!/^\d+\s+master\b/m.test(response))
    throw new Error(`unexpected response to show proc: ${response.slice(0, 200)}`);
  const [current = "", old = ""] = response.split("# old workers");
  const workersIn = (part: string): number[] =>
    [...part.matchAll(/^(\d+)\s+worker\b/gm)].map((match) => Number(match[1]));
  return {
    worker: workersIn(current)[0],
    oldWorkers: workersIn(old),
    failedReloads: Number(/\[failed: (\d+)\]/.exec(response)?.[1] ?? 0),
  };
}

/** Parses the CSV of `show stat`. Only columns before the first one with free text are read, so quoting does not matter. */
function parseServers(response: string): ServerStatus[] {
  const [header = "", ...rows] = response.split("\n");
  if (!header.startsWith("# pxname,"))
    throw new Error(`unexpected response to show stat: ${header.slice(0, 200)}`);
  const columns = new Map(
    header
      .slice(2)
      .split(",")
      .map((name, index) => [name, index]),
  );
  return rows.flatMap((row) => {
    const cells = row.split(",");
    const cell = (name: string): string => cells[columns.get(name) ?? -1] ?? "";
    const service = serviceOfProxy(cell("pxname"));
    if (service === undefined) return [];
    // An asterisk marks a check that is in progress.
    const check = cell("check_status").replace("* ", "");
    return {
      service,
      name: cell("svname"),
      health: healthOf(cell("status"), check),
      checkResult:
        check === "L7STS" ? `HTTP status ${cell("check_code")}` : (checkResults.get(check) ?? check),
      weight: Number(cell("weight")),
      connections: Number(cell("scur")),
      requestsPerSecond: Number(cell("rate")),
      requests: Number(cell("stot")),
    };
  });
}

function healthOf(status: string, check: string): ServerStatus["health"] {
  if (status.startsWith("MAINT")) return "disabled";
  if (status.startsWith("DOWN")) return "down";
  return ["", "INI", "UNK"].includes(check) ? "unchecked" : "up";
}

const checkResults: ReadonlyMap<string, string> = new Map([
  ["L4CON", "connection refused or no route"],
  ["L4TOUT", "connection timed out"],
  ["L7TOUT", "no response in time"],
  ["L7RSP", "the response is not HTTP"],
  ["L7OK", "recovering"],
  ["SOCKERR", "socket error on the head"],
]);
