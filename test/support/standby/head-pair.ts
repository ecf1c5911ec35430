import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { execa, type ResultPromise } from "execa";
import type { ConfigValues } from "../../../server/state/config/template.ts";
import { markAsSource } from "../../../server/standby/source-marker.ts";
import { orUndefined } from "../../../server/base/lib/errors.ts";
import { openDatabase } from "../../../server/state/store/database.ts";
import { cachedCompilerEnv } from "../jobs/cached-compiler.ts";
import { createMembers, type EtcdMember } from "./etcd-members.ts";
import { createHeadProcess, type HeadProcess } from "../head/head-process.ts";
import type { Rack } from "../network/netns.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";

const command = join(import.meta.dirname, "../../../scripts/provision");

/** The log messages with which a head enters a state. */
const states = {
  "the head is the standby": "standby",
  "taking over": "starting",
  "the head serves": "active",
  "the head has stepped down": "loading",
  "loading the cluster's state again": "loading",
} as const;

/** One machine of a pair. A head runs `provision serve`, and the witness only its etcd. */
export class PairMachine {
  readonly name: string;
  readonly member: EtcdMember;
  /** The log of all its runs. */
  log = "";
  state: "stopped" | "loading" | "standby" | "starting" | "active" = "stopped";
  /** Added to the environment of `provision serve`. */
  env: Record<string, string> = {};
  /** A command that runs `provision serve`. */
  prefix: readonly string[] = [];
  readonly #rack: Rack;
  readonly #head: HeadProcess | undefined;
  #process: ResultPromise | undefined;

  constructor(rack: Rack, member: EtcdMember, change: Partial<ConfigValues>) {
    const { name, role } = member.membership.self;
    this.name = name;
    this.member = member;
    this.#rack = rack;
    if (role === "witness") return;
    const network = { subnet: "10.77.0.0/16", pool: "10.77.128.1-10.77.255.250", ...change };
    this.#head = createHeadProcess({ ...rack, head: member.host }, member.directory, network);
    // An address probe would delay each offer.
    writeFileSync(this.#head.config, `dhcp:\n  probe: "off"\n${readFileSync(this.#head.config, "utf8")}`);
  }

  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** Runs a command on a head, and never rejects. */
  provision(...argv: string[]): ReturnType<HeadProcess["provision"]> {
    if (this.#head === undefined) throw new Error("the witness runs no commands");
    return this.#head.provision(...argv);
  }

  /** Starts the machine's process unless it is running. */
  async start(): Promise<void> {
    if (this.#process !== undefined) return;
    const options = { stdin: "ignore", buffer: false, env: { ...cachedCompilerEnv, ...this.env } } as const;
    const { process: started } =
      this.#head === undefined
        ? await this.member.startEtcd()
        : {
            process: this.#rack.spawn(
              this.member.host,
              [...this.prefix, command, "--config", this.#head.config, "serve"],
              options,
            ),
          };
    this.#process = started;
    this.state = "loading";
    for (const stream of [started.stdout, started.stderr])
      stream?.on("data", (chunk) => this.#read(String(chunk)));
    started.nodeChildProcess.once("exit", () => {
      this.#process = undefined;
      this.state = "stopped";
    });
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    if (this.pid !== undefined) process.kill(this.pid, signal);
    await until(`${this.name} to exit`, () => this.#process === undefined);
  }

  /** Sends a signal to the processes in this machine's namespace: to all, or to those with one name. */
  async signal(signal: NodeJS.Signals, name?: string): Promise<void> {
    const { stdout } = await execa("ip", ["netns", "pids", this.member.host.namespace]);
    for (const pid of stdout.split("\n").filter(Boolean)) {
      orUndefined(() => {
        if (name === undefined || readFileSync(`/proc/${pid}/comm`, "utf8") === `${name}\n`)
          process.kill(Number(pid), signal);
      });
    }
  }

  /** Cuts the machine's cable and kills its processes. */
  async crash(): Promise<void> {
    await this.member.setLink("down");
    await this.signal("SIGKILL");
    await this.stop("SIGKILL");
  }

  /** Calls the API on the head's local socket. Rejects unless the request succeeds. */
  call<T>(method: string, path: string, body?: object, timeoutMs = scaled(60_000)): Promise<T> {
    const socketPath = join(this.member.directory, "api.sock");
    const options = { socketPath, method, path, agent: false, signal: AbortSignal.timeout(timeoutMs) };
    return new Promise((resolve, reject) => {
      request({ ...options, headers: { "content-type": "application/json" } }, (response) => {
        const isSuccess = (response.statusCode ?? 500) < 300;
        json(response).then(
          (read) => (isSuccess ? resolve(read as T) : reject(new Error(JSON.stringify(read)))),
          reject,
        );
      })
        .on("error", reject)
        .end(body && JSON.stringify(body));
    });
  }

  #read(text: string): void {
    const from = this.log.lastIndexOf("\n") + 1;
    this.log += text;
    for (const [, message = ""] of this.log.slice(from).matchAll(/"msg":"(.*)"\}\n/g)) {
      if (this.#process !== undefined && message in states)
        this.state = states[message as keyof typeof states];
    }
  }
}

export type HeadPair = {
  rack: Rack;
  heads: [PairMachine, PairMachine];
  witness: PairMachine;
  /** Starts the machines that are not running, and waits until one head serves and the other is the standby. */
  ready: () => Promise<{ active: PairMachine; standby: PairMachine }>;
};

/** The address of the machine `client`, which acts as a DHCP relay. */
export const clientAddress = "10.77.0.10";

/**
 * Creates two heads, a witness and a machine named `client`. The first head has an empty cluster to publish. Nothing runs
 * yet. Set `PROVISION_TEST_TAKEOVER_MS` on a machine that is too slow for the default.
 */
export async function createHeadPair(t: TestContext, change: Partial<ConfigValues> = {}): Promise<HeadPair> {
  const takeoverMs = Number(process.env["PROVISION_TEST_TAKEOVER_MS"] ?? 3000);
  const clients = [{ name: "client", address: `${clientAddress}/16` }];
  const { rack, members } = await createMembers(t, { takeoverMs, clients });
  const machines = members.map((member) => new PairMachine(rack, member, change));
  const [first, second, witness] = machines as [PairMachine, PairMachine, PairMachine];
  await (await openDatabase(first.member.stateDirectory)).close();
  markAsSource(first.member.stateDirectory);
  const ready: HeadPair["ready"] = async () => {
    for (const machine of machines) await machine.start();
    const inState = (state: string): PairMachine | undefined =>
      [first, second].find((head) => head.state === state);
    await until(
      "an active head and a standby",
      () => inState("active") !== undefined && inState("standby") !== undefined,
    ).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${lastLogLines([first, second])}`);
    });
    return { active: inState("active") as PairMachine, standby: inState("standby") as PairMachine };
  };
  return { rack, heads: [first, second], witness, ready };
}

export function lastLogLines(machines: readonly PairMachine[]): string {
  return machines.map(({ name, log }) => `${name}:\n${log.split("\n").slice(-25).join("\n")}`).join("\n");
}
