import type { KnownLoad } from "../../common/contract.ts";
import type { BackendLoads, RequestRates } from "../../common/request-rates.ts";

/** Load that is older than this no longer affects weights. */
const maxAgeMs = 5000;

/** Exchanges figures with the head's agent, which takes part in gossip: it gets request rates and returns the load of those nodes. */
export class LoadLink {
  #send: ((message: RequestRates) => void) | undefined;
  #loads: ReadonlyMap<number, KnownLoad> = new Map();
  #receivedAtMs = 0;
  /** Nothing more is sent to an agent that hangs. */
  #isWaiting = false;

  /** `send` is undefined while the agent does not run. */
  connect(send: ((message: RequestRates) => void) | undefined): void {
    this.#send = send;
    this.#isWaiting = false;
  }

  publish(requestRates: ReadonlyMap<number, number>): void {
    if (this.#send === undefined || this.#isWaiting) return;
    this.#isWaiting = true;
    this.#send({ requestRates: [...requestRates] });
  }

  /** Takes a line of the agent's output. Returns false if it is not for the front end. */
  receive(line: string): boolean {
    if (!line.startsWith('{"backendLoads":')) return false;
    this.#isWaiting = false;
    try {
      const { backendLoads } = JSON.parse(line) as BackendLoads;
      this.#loads = new Map(backendLoads.map((load) => [load.id, load]));
      this.#receivedAtMs = performance.now();
    } catch {
      // The agent was killed in the middle of the line.
    }
    return true;
  }

  /** Returns the recent load of a node that is alive. */
  loadOf(nodeId: number): KnownLoad | undefined {
    const load = this.#loads.get(nodeId);
    const isRecent = load !== undefined && load.ageMs + performance.now() - this.#receivedAtMs < maxAgeMs;
    return isRecent && load.state === "alive" ? load : undefined;
  }
}
