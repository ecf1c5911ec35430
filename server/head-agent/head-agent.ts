import { createHash, generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import type { HeadLine } from "../../agent/membership/head-role.ts";
import type { Config } from "../config/config.ts";
import type { LoadLink } from "../frontend/load-link.ts";
import type { Clock } from "../lib/clock.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { ComponentStatus } from "../model/responses/head.ts";
import { decideRestart } from "../nfs/restart-policy.ts";
import { pinnedNode } from "../paths.ts";
import type { Registry } from "../trust/registry.ts";

/** The agent's two bundles, and the path of the mexec binary or the reason why there is none. */
type Programs = { head: Uint8Array; migration: Uint8Array; native?: string; fault?: string };

export type HeadAgentDeps = {
  config: Pick<Config, "address" | "socket" | "stateDirectory" | "sharedDirectory" | "exports">;
  registry: Pick<Registry, "certify" | "membership" | "version">;
  /** The head's own name as a member. */
  name: string;
  programs: () => Promise<Programs>;
  loadLink: LoadLink;
  searchPath: string;
  clock: Clock;
  log: Log;
};

/** Between two looks whether the list of members has changed. */
const membersCheckMs = 500;

/** Time that the child gets to announce its departure and exit before it is killed. */
const farewellLimitMs = 3000;

/** Deaths remembered; more than the restart policy counts. */
const longestHistory = 20;

/** As on nodes: it has to answer while jobs take every processor. */
const niceness = -10;

/** Where mexec and its like find the head's agent: beside the socket of the head's own API. */
export function agentSocket({ socket }: Pick<Config, "socket">): string {
  return join(dirname(socket), "agent.sock");
}

/**
 * Runs the node agent as a child process, which makes the head a cluster member. Each start gets a new key, certificate and
 * boot number, and receives the member list. If the agent exits, it is restarted and the head keeps serving.
 */
export class HeadAgent {
  readonly #deps: HeadAgentDeps;
  readonly #stopping = new AbortController();
  #run: Promise<void> = Promise.resolve();
  #status: Pick<ComponentStatus, "state" | "detail"> = { state: "stopped", detail: "" };
  #restarts = 0;

  constructor(deps: HeadAgentDeps) {
    this.#deps = deps;
  }

  status(): Pick<ComponentStatus, "state" | "detail" | "counters"> {
    return { ...this.#status, counters: { restarts: this.#restarts } };
  }

  /** Does not wait: machines are answered meanwhile. */
  async start(): Promise<void> {
    this.#tell("starting", agentSocket(this.#deps.config));
    this.#run = this.#supervise().catch((error: unknown) => this.#give(messageOf(error)));
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#run;
    this.#tell("stopped", "");
  }

  async #supervise(): Promise<void> {
    const { native, head, migration, fault } = await this.#deps.programs();
    if (this.#stopped) return;
    if (native === undefined) {
      this.#give(fault ?? "the mexec binary is not available");
      return;
    }
    const program = this.#place(head, native);
    writeFileSync(join(dirname(program), "migration.mjs"), migration);
    const ranMs: number[] = [];
    for (;;) {
      const startedAtMs = performance.now();
      const reason = await this.#live(program, native).catch(messageOf);
      if (this.#stopped) return;
      ranMs.push(performance.now() - startedAtMs);
      const { afterMs, kind } = decideRestart(ranMs.slice(-longestHistory));
      this.#deps.log.warn({ reason, afterMs }, "the head's agent exited; restarting it");
      this.#tell(kind === "retry" ? "backing-off" : "failed", reason);
      await sleep(afterMs, undefined, { signal: this.#stopping.signal }).catch(() => undefined);
      if (this.#stopped) return;
      this.#restarts += 1;
    }
  }

  /** Puts the agent's file beside the native program, and says where that is to those who come by the socket. */
  #place(agent: Uint8Array, native: string): string {
    const { config, log } = this.#deps;
    const directory = dirname(native);
    const program = join(directory, "head.mjs");
    writeFileSync(program, agent);
    const link = join(dirname(config.socket), "native");
    if (link !== directory) {
      mkdirSync(dirname(link), { recursive: true, mode: 0o755 });
      rmSync(link, { force: true });
      symlinkSync(directory, link);
    }
    const { mode } = statSync(config.stateDirectory);
    if ((mode & 0o001) === 0)
      log.warn(
        { fix: `chmod o+x ${config.stateDirectory}` },
        "only root can run mexec on the head, because other users cannot access the state directory",
      );
    return program;
  }

  /** One life of the child, from its certificate to its end; in words, how it ended. */
  async #live(program: string, native: string): Promise<string> {
    const { config, searchPath, loadLink, log } = this.#deps;
    const identity = await this.#identity();
    const argv = [
      "--disable-warning=ExperimentalWarning",
      program,
      agentSocket(config),
      native,
      ...exportLocations(config),
    ];
    const child = execa(pinnedNode, argv, {
      reject: false,
      buffer: false,
      extendEnv: false,
      env: { PATH: searchPath },
    });
    hear(child.stdout, (line) => {
      if (!loadLink.receive(line)) log.info({ part: "agent" }, line);
    });
    hear(child.stderr, (line) => log.warn({ part: "agent" }, line));
    child.stdin.on("error", () => undefined); // handled when the child exits
    const ended = child.then(({ exitCode, signal, shortMessage }) =>
      exitCode === undefined ? (signal ?? shortMessage ?? "it did not start") : `exit status ${exitCode}`,
    );
    if (child.pid !== undefined) prefer(child.pid);
    const say = (line: HeadLine): void => void child.stdin.write(`${JSON.stringify(line)}\n`);
    say({ identity });
    loadLink.connect(say);
    this.#tell("running", agentSocket(config));
    const over = new AbortController();
    const signal = AbortSignal.any([over.signal, this.#stopping.signal]);
    const telling = this.#tellMembers(say, signal);
    const stopped = signal.aborted ? Promise.resolve() : once(signal, "abort").then(() => undefined);
    const reason = await Promise.race([ended, stopped]);
    over.abort();
    loadLink.connect(undefined);
    child.stdin.end();
    const limit = setTimeout(() => child.kill("SIGKILL"), farewellLimitMs);
    await ended;
    clearTimeout(limit);
    await telling;
    return reason ?? "stopped";
  }

  async #identity(): Promise<Extract<HeadLine, { identity: unknown }>["identity"]> {
    const { config, registry, name, clock } = this.#deps;
    const pair = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    const publicKey = pair.publicKey.export({ type: "spki", format: "pem" });
    const credentialDigest = createHash("sha256").update(publicKey).digest("hex");
    const asked = { credentialDigest, publicKey, nowMs: clock.nowMs() };
    const certified = await registry.certify({ id: 0, name, ip: config.address }, asked);
    if (certified === undefined)
      throw new Error("could not issue a certificate for the head's agent: its key was rejected");
    return { ...certified, key: pair.privateKey.export({ type: "pkcs8", format: "pem" }) };
  }

  /** At once, and whenever the list has changed. */
  async #tellMembers(say: (line: HeadLine) => void, signal: AbortSignal): Promise<void> {
    const { registry, clock, log } = this.#deps;
    let sentVersion = "";
    let failure = "";
    while (!signal.aborted) {
      try {
        if ((await registry.version(clock.nowMs())) !== sentVersion) {
          const membership = await registry.membership(clock.nowMs());
          say({ membership });
          sentVersion = membership.version;
        }
        failure = "";
      } catch (error) {
        if (messageOf(error) !== failure)
          log.error({ error: messageOf(error) }, "cannot send the member list to the head's agent");
        failure = messageOf(error);
      }
      await sleep(membersCheckMs, undefined, { signal }).catch(() => undefined);
    }
  }

  get #stopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  #tell(state: ComponentStatus["state"], detail: string): void {
    this.#status = { state, detail };
  }

  /** The head serves on. */
  #give(reason: string): void {
    this.#deps.log.error(
      { reason },
      "cannot start the head's agent; mexec, mpmake and mon are unavailable on the head",
    );
    this.#tell("failed", reason);
  }
}

/** Returns the directories that nodes can mount, each as `ADDRESS:PATH`. */
function exportLocations({ address, sharedDirectory, exports }: HeadAgentDeps["config"]): string[] {
  return [sharedDirectory, ...exports.map(({ path }) => path)].map((path) => `${address}:${path}`);
}

function hear(output: Readable, each: (line: string) => void): void {
  createInterface({ input: output }).on("line", each);
}

function prefer(pid: number): void {
  try {
    setPriority(pid, niceness);
  } catch {
    // not allowed to, or gone already
  }
}
