import { join } from "node:path";
import type { Config } from "../config/config.ts";
import { messageOf, type ValidationError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { HttpService } from "../model/http-service.ts";
import { decideRestart } from "../nfs/restart-policy.ts";
import { findProgram, isRunning, type ProcessIdentity } from "../os/processes.ts";
import {
  configDigest,
  type Listener,
  type LoadedConfig,
  renderConfig,
  type ServerEntry,
} from "./haproxy-config.ts";
import {
  findHaproxy,
  missingHaproxy,
  reloadHaproxy,
  startHaproxy,
  stopHaproxy,
  workerAccount,
} from "./haproxy-process.ts";
import type { HeadPorts } from "./ports.ts";
import { Listeners } from "./listeners.ts";
import { RuntimeApi, type ServerStatus } from "./runtime-api.ts";

export type SupervisorDeps = {
  config: HeadPorts & Pick<Config, "stateDirectory">;
  searchPath: string;
  log: Log;
};

/** The state of a running HAProxy. `oldServers` are those of workers from before a reload. */
export type Observation = {
  master: ProcessIdentity;
  worker: number;
  config: LoadedConfig;
  servers: readonly ServerStatus[];
  oldServers: readonly ServerStatus[];
};

/** Interval at which certificates are read again and services with a problem are retried. */
const reviewMs = 5000;

/** An HAProxy that does not respond for this long is restarted. */
const hangLimitMs = 60_000;

/** Exits remembered; more than the restart policy counts. */
const longestHistory = 20;

/** Keeps an HAProxy running with the listeners of the services. Its methods must not run concurrently. */
export class Supervisor {
  readonly api: RuntimeApi;
  /** What the running HAProxy has loaded. Empty while that is unknown. */
  listeners: readonly Listener[] = [];
  /** By service. */
  problems: ReadonlyMap<string, string> = new Map();
  restarts = 0;
  readonly #deps: SupervisorDeps;
  readonly #directory: string;
  readonly #listeners: Listeners;
  #running: { master: ProcessIdentity; sinceMs: number } | undefined;
  #loaded: { worker: number; config: LoadedConfig } | undefined;
  #respondedAtMs = 0;
  #reviewed: { services: readonly HttpService[]; untilMs: number } | undefined;
  #ranMs: number[] = [];

  constructor(deps: SupervisorDeps) {
    this.#deps = deps;
    this.#directory = join(deps.config.stateDirectory, "frontend");
    this.api = new RuntimeApi(this.#directory);
    this.#listeners = new Listeners(this.#directory, deps.config);
  }

  /** Returns why these services could not be served now. Error paths start with `service` and the name. */
  async check(services: readonly HttpService[]): Promise<ValidationError[]> {
    const program = findProgram("haproxy", this.#deps.searchPath);
    if (program === undefined)
      return services.slice(0, 1).map(({ name }) => ({ path: ["service", name], message: missingHaproxy }));
    const observed = await this.observe().catch(() => this.#loaded);
    const errors: ValidationError[] = [];
    for (const service of services) {
      const found = await this.#listeners.check(service, {
        program,
        heldPorts: observed?.config.ports ?? [],
      });
      errors.push(
        ...found.map(({ path, message }) => ({ path: ["service", service.name, ...path], message })),
      );
    }
    return errors;
  }

  /** Returns the state of HAProxy, or undefined if it does not run. Changes nothing. @throws if it does not respond */
  async observe(): Promise<Observation | undefined> {
    const master = isRunning(this.#running?.master) ? this.#running?.master : findHaproxy(this.#directory);
    if (master === undefined) return undefined;
    const { worker, oldWorkers } = await this.api.processes();
    if (worker === undefined) throw new Error("it has no worker process");
    if (this.#loaded?.worker !== worker)
      this.#loaded = { worker, config: await this.api.loadedConfig(worker) };
    const servers = await this.api.servers(worker);
    // An old worker may exit at any moment.
    const old = await Promise.all(oldWorkers.map((pid) => this.api.servers(pid).catch(() => [])));
    return { master, worker, config: this.#loaded.config, servers, oldServers: old.flat() };
  }

  /**
   * Starts, adopts, reloads or stops HAProxy as the services require. `serversOf` gives the servers for a new configuration.
   * @returns its state afterwards
   * @throws if it does not respond
   */
  async supervise(
    services: readonly HttpService[],
    serversOf: (service: string, running: readonly ServerStatus[]) => readonly ServerEntry[],
  ): Promise<Observation | undefined> {
    const observed = await this.#watch(services);
    if (services.length === 0 && (observed?.config.ports.length ?? 0) === 0) return this.#retire(observed);
    if (this.#reviewed?.services === services && performance.now() < this.#reviewed.untilMs) return observed;
    let problems = new Map<string, string>();
    try {
      const program = findProgram("haproxy", this.#deps.searchPath);
      if (program === undefined) throw new Error(missingHaproxy);
      const resolved = await this.#listeners.resolve(services, {
        program,
        heldPorts: observed?.config.ports ?? [],
      });
      problems = resolved.problems;
      await this.#load(program, resolved.listeners, observed, (name) =>
        serversOf(name, observed?.servers ?? []),
      );
    } catch (error) {
      if (observed !== undefined) this.listeners = this.#listeners.lastGood();
      for (const { name } of services) problems.set(name, problems.get(name) ?? messageOf(error));
    }
    this.#setProblems(problems);
    this.#reviewed = { services, untilMs: performance.now() + reviewMs };
    return this.observe();
  }

  /** Observes HAProxy, and handles one that has exited, hangs or was started by an earlier head. */
  async #watch(services: readonly HttpService[]): Promise<Observation | undefined> {
    const { log } = this.#deps;
    if (this.#running !== undefined && !isRunning(this.#running.master)) {
      this.#ranMs = [...this.#ranMs, performance.now() - this.#running.sinceMs].slice(-longestHistory);
      const { afterMs } = decideRestart(this.#ranMs);
      log.warn({ afterMs, log: join(this.#directory, "haproxy.log") }, "HAProxy exited; restarting it");
      this.#reviewed = { services, untilMs: performance.now() + afterMs };
      this.problems = new Map(services.map(({ name }) => [name, "HAProxy exited and will be restarted"]));
      this.restarts += 1;
      this.#forget();
    }
    if (this.#running === undefined && this.#track())
      log.info({ pid: this.pid }, "adopted the running HAProxy");
    try {
      const observed = await this.observe();
      this.#respondedAtMs = performance.now();
      return observed;
    } catch (error) {
      if (performance.now() - this.#respondedAtMs > hangLimitMs) await stopHaproxy(this.#directory);
      throw new Error(`HAProxy does not respond: ${messageOf(error)}`, { cause: error });
    }
  }

  get pid(): number | undefined {
    return this.#running?.master.pid;
  }

  #track(): boolean {
    const master = findHaproxy(this.#directory);
    if (master === undefined) return false;
    this.#respondedAtMs = performance.now();
    this.#running = { master, sinceMs: this.#respondedAtMs };
    return true;
  }

  #forget(): void {
    this.#running = undefined;
    this.#loaded = undefined;
    this.listeners = [];
  }

  async #load(
    program: string,
    listeners: readonly Listener[],
    observed: Observation | undefined,
    serversOf: (service: string) => readonly ServerEntry[],
  ): Promise<void> {
    if (observed === undefined && listeners.length === 0) return;
    const account = workerAccount();
    const digest = configDigest(listeners, account);
    if (observed?.config.digest !== digest) {
      const config = { digest, text: renderConfig(listeners, serversOf, account) };
      const installation = { program, directory: this.#directory, api: this.api };
      if (observed === undefined) {
        await startHaproxy(installation, config);
        this.#track();
      } else await reloadHaproxy(installation, observed.master, config);
      this.#deps.log.info(
        { services: listeners.map(({ name }) => name) },
        "HAProxy has loaded a new configuration",
      );
    }
    this.listeners = listeners;
    this.#listeners.loaded(listeners);
  }

  /** Stops an HAProxy without listeners once its last connection has ended. */
  async #retire(observed: Observation | undefined): Promise<Observation | undefined> {
    if (observed !== undefined && (await this.api.processes()).oldWorkers.length > 0) return observed;
    await stopHaproxy(this.#directory);
    this.#forget();
    this.problems = new Map();
    this.#listeners.loaded([]);
    return undefined;
  }

  #setProblems(problems: ReadonlyMap<string, string>): void {
    for (const [service, problem] of problems) {
      if (this.problems.get(service) !== problem)
        this.#deps.log.error({ service, problem }, "cannot serve an HTTP service as described");
    }
    this.problems = problems;
  }
}
