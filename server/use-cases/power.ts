import pLimit from "p-limit";
import { AppError, messageOf } from "../lib/errors.ts";
import { exceedsLimit, limits } from "../lib/limits.ts";
import type { ClusterNode } from "../model/node.ts";
import { nodesOfRange } from "../model/node-lookup.ts";
import type { PowerControl } from "../model/power.ts";
import type { PowerRequest } from "../model/requests.ts";
import type { PowerResponse, PowerResult } from "../model/responses/power.ts";
import type { WhyResponse } from "../model/responses/boots.ts";
import { switchPower } from "../power/switching.ts";
import type { PowerDeps, PowerTargets } from "./power-targets.ts";
import { narrowedByPower } from "../tracker/silent-node.ts";

const statusLimitMs = 20_000;
const changeLimitMs = 90_000;

/** `why` waits this long for a BMC, and reuses its answer for as long. */
const diagnosisMs = 5000;

/** Returns the power state of a node, or undefined if it is not known yet. */
export type PowerLookup = (node: ClusterNode) => Promise<PowerResult | undefined>;

type Outcome = Pick<PowerResult, "state" | "changed">;
type Limits = Parameters<PowerTargets["withDriver"]>[1];

/** Reads and switches the power of nodes. A BMC that fails or hangs affects only the result of its own node. */
export class PowerUseCases {
  readonly #deps: PowerDeps;
  readonly #targets: PowerTargets;
  readonly #limit = pLimit(limits.powerConnections);
  /** The latest request to each BMC. Many cannot handle two at once. */
  readonly #queues = new Map<string, Promise<unknown>>();
  readonly #recent = new Map<number, Promise<PowerResult>>();

  constructor(deps: PowerDeps, targets: PowerTargets) {
    this.#deps = deps;
    this.#targets = targets;
  }

  /** Returns the name of the driver that controls a node, or undefined if it has no BMC. */
  driverOf(node: ClusterNode): string | undefined {
    return this.#targets.driverName(node);
  }

  async status(range: string, acceptCertificate: boolean = false): Promise<PowerResponse> {
    const nodes = this.#select(range);
    return { nodes: await Promise.all(nodes.map((node) => this.#status(node, acceptCertificate))) };
  }

  /** `by` is recorded in the events of each node that is switched. */
  async change(request: PowerRequest, by: string): Promise<PowerResponse> {
    if (request.action === "off" && request.networkBoot === true) {
      throw new AppError("invalid", "a network boot cannot be combined with powering off", {
        faults: [{ path: ["networkBoot"], message: "only for the actions on and cycle" }],
      });
    }
    const results = this.#select(request.range).map((node) =>
      this.#talk(node, { limitMs: changeLimitMs }, (control, signal) =>
        switchPower(control, { ...request, signal, onSwitched: (state) => this.#record(node, state, by) }),
      ),
    );
    return { nodes: await Promise.all(results) };
  }

  /** Adds the power state to the diagnosis of a node that has a BMC and is not up. */
  async withPowerState(
    why: WhyResponse,
    node: ClusterNode,
    lookUp: PowerLookup = (each) => this.#recentStatus(each),
  ): Promise<WhyResponse> {
    if (why.phase === "up" || this.driverOf(node) === undefined) return why;
    const { state, error } = (await lookUp(node)) ?? { state: "unknown" as const };
    if (state === "unknown" && error === undefined) return why;
    const finding =
      error === undefined ? `the machine is powered ${state}` : `the power state is unknown: ${error}`;
    const isStuck = why.phase === "lost" || why.phase === "failed";
    const { summary, tryNext } = narrowedByPower(why, state);
    const advice = {
      off: [`provision power on ${node.name}`, ...tryNext],
      on: [
        ...tryNext,
        ...(isStuck ? [`provision console ${node.name}`, `provision power cycle ${node.name}`] : []),
      ],
      unknown: tryNext,
    };
    return { ...why, summary, power: state, findings: [...why.findings, finding], tryNext: advice[state] };
  }

  #recentStatus(node: ClusterNode): Promise<PowerResult> {
    // A lab's machines are switched behind the head's back, and asking costs nothing.
    if (this.driverOf(node) === "lab") return this.#status(node, false);
    let status = this.#recent.get(node.id);
    if (status === undefined) {
      this.#recent.set(node.id, (status = this.#status(node, false)));
      void status.then(() => setTimeout(() => this.#recent.delete(node.id), diagnosisMs).unref());
    }
    const error = `the BMC did not respond within ${diagnosisMs / 1000} s`;
    const late = Promise.withResolvers<PowerResult>();
    setTimeout(late.resolve, diagnosisMs, {
      name: node.name,
      state: "unknown",
      changed: false,
      error,
    }).unref();
    return Promise.race([status, late.promise]);
  }

  #select(range: string): readonly ClusterNode[] {
    const nodes = nodesOfRange(range, this.#deps.directory);
    if (nodes.length <= limits.powerNodes) return nodes;
    throw new AppError(
      "invalid",
      `the range ${exceedsLimit(limits.powerNodes, "nodes")} for one power request`,
    );
  }

  #status(node: ClusterNode, acceptCertificate: boolean): Promise<PowerResult> {
    return this.#talk(node, { limitMs: statusLimitMs, acceptCertificate }, async (control) => ({
      state: await control.state(),
      changed: false,
    }));
  }

  /** Never rejects. */
  async #talk(
    node: ClusterNode,
    options: Limits,
    use: (control: PowerControl, signal: AbortSignal) => Promise<Outcome>,
  ): Promise<PowerResult> {
    const driver = this.driverOf(node);
    const subject = { name: node.name, ...(driver === undefined ? {} : { driver }) };
    const converse = (): Promise<Outcome> =>
      this.#targets.withDriver(node, options, async (chosen, target) => {
        const control = chosen.control(target);
        try {
          return await use(control, target.signal);
        } finally {
          await control.close?.();
        }
      });
    try {
      const { address = node.name, port } = this.#targets.bmcOf(node);
      return { ...subject, ...(await this.#inTurn(`${address} ${port}`, () => this.#limit(converse))) };
    } catch (error) {
      const hint = error instanceof AppError && error.hint !== undefined ? { hint: error.hint } : {};
      return { ...subject, state: "unknown", changed: false, error: messageOf(error), ...hint };
    }
  }

  async #inTurn<T>(key: string, work: () => Promise<T>): Promise<T> {
    const turn = (this.#queues.get(key) ?? Promise.resolve()).then(work, work);
    this.#queues.set(key, turn);
    try {
      return await turn;
    } finally {
      if (this.#queues.get(key) === turn) this.#queues.delete(key);
    }
  }

  #record(node: ClusterNode, state: "on" | "off", by: string): void {
    const { tracker } = this.#deps;
    const subject = tracker.subjectOf(node);
    this.#recent.delete(node.id);
    // Events belong to a boot.
    if (subject !== undefined && tracker.lastBootOf(node) !== undefined)
      tracker.record({ kind: `powered-${state}`, ...subject, atMs: Date.now(), by });
  }
}
