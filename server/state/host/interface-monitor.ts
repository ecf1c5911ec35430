import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";
import type { Config } from "../config/config.ts";
import { type InterfaceProblem, type InterfaceState, interfaceState } from "../config/interface-state.ts";
import { checkMachine, machineErrors, type MachineNetwork, readMachineNetwork } from "../config/machine.ts";
import { RepeatedWork } from "../../base/lib/repeated-work.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { watchLinks } from "../../base/net/link-events.ts";

/** A property of the interface that a component reads when it starts. */
export type InterfaceProperty = "mac" | "mtu";

/** Changes come in bursts, such as those of one `ifup`. The interface is read once for each burst. */
const settleMs = 250;

/** Tracks the state of the head's interface. Dispatches a `change` event when it differs from the last one. */
export class InterfaceMonitor extends EventTarget {
  readonly #config: Config;
  readonly #log: Log;
  #network: MachineNetwork;
  #state: InterfaceState;
  readonly #readings: RepeatedWork;
  #generation = 0;
  #wasRemoved = false;
  #timer: NodeJS.Timeout | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(config: Config, log: Log) {
    super();
    this.#config = config;
    this.#log = log;
    this.#readings = new RepeatedWork(log, "cannot read the network interfaces");
    this.#network = readMachineNetwork();
    this.#state = interfaceState(config, this.#network);
  }

  get problem(): InterfaceProblem | undefined {
    return this.#state.problem;
  }

  get mtu(): number | undefined {
    return this.#state.device?.mtu;
  }

  get network(): MachineNetwork {
    return this.#network;
  }

  /** Returns whether any interface of this machine has the MAC address. */
  hasMac(mac: Mac): boolean {
    return Object.values(this.#network.macs).includes(mac);
  }

  /**
   * Returns a value that changes when the interface is replaced or one of the given properties changes. Returns undefined
   * while no socket can be opened.
   */
  versionOf(properties: readonly InterfaceProperty[]): string | undefined {
    const { device } = this.#state;
    return device && [this.#generation, ...properties.map((name) => device[name])].join(" ");
  }

  start(): void {
    this.#unsubscribe = watchLinks((removed) => {
      if (removed.includes(this.#state.device?.index ?? 0)) this.#wasRemoved = true;
      this.#readSoon();
    });
    this.#read();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#readings.clear();
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  /**
   * Waits until the interface has its configured addresses.
   * @throws AppError("invalid") after `timeoutMs`, or the reason of `signal`
   */
  async configured(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const matches = (): boolean => machineErrors(this.#config, this.#network).length === 0;
    if (matches()) return;
    const { interface: name } = this.#config;
    this.#log.warn({ ...this.problem }, `waiting up to ${timeoutMs / 1000} s for interface ${name}`);
    const timeout = AbortSignal.timeout(timeoutMs);
    while (!matches() && !timeout.aborted) {
      signal.throwIfAborted();
      await once(this, "change", { signal: AbortSignal.any([signal, timeout]) }).catch(() => undefined);
    }
    checkMachine(this.#config, this.#network);
  }

  /** Resolves as soon as the head has its IPv4 address. */
  async usable(): Promise<void> {
    while (this.#state.device === undefined) await once(this, "change");
  }

  #readSoon(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#read();
    }, settleMs);
  }

  #read(): void {
    try {
      this.#network = readMachineNetwork();
      this.#readings.clear();
    } catch (error) {
      this.#readings.failed(error);
      return this.#readSoon();
    }
    const before = this.#state;
    this.#state = interfaceState(this.#config, this.#network);
    const { device, problem } = this.#state;
    const isReplaced = this.#wasRemoved || device?.index !== before.device?.index;
    const hasNewProblem = !isDeepStrictEqual(problem, before.problem);
    this.#wasRemoved = false;
    if (isReplaced) this.#generation += 1;
    if (hasNewProblem && problem !== undefined) this.#log.warn({ fix: problem.hint }, problem.message);
    else if (hasNewProblem) this.#log.info({}, `interface ${this.#config.interface} is ready`);
    if (isReplaced || !isDeepStrictEqual(this.#state, before)) this.dispatchEvent(new Event("change"));
  }
}
