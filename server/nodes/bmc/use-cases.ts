import { bmcAccountName } from "../../../common/tasks.ts";
import { AppError } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { unlessAborted } from "../../base/os/timers.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import { nodeNamed, nodesOfRange } from "../../state/model/node-lookup.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { Explanation } from "../../state/model/explanation.ts";
import type {
  BmcEvent,
  BmcInventoryResponse,
  BmcPart,
  BmcSetupResponse,
} from "../../state/model/responses/bmc.ts";
import type { ChangeResponse } from "../../state/model/responses/changes.ts";
import type { BmcAccounts } from "../../state/store/bmc-accounts.ts";
import type { PowerUseCases } from "../power/use-cases.ts";
import { recentEvents } from "./events.ts";
import type { BmcSetups } from "./setups.ts";

type Deps = {
  directory: Directory;
  tracker: Tracker;
  bmcAccounts: BmcAccounts;
  bmcSetups: BmcSetups;
  power: PowerUseCases;
};

/** `why` waits for an event log for `wait`, and reuses it for `reuse`. After a failure it pauses longer, so that no account is locked. */
const logMs = { wait: 5000, reuse: 60_000, afterFailure: 600_000 };

const maxEventsShown = 3;

type LogReading = { events: readonly BmcEvent[]; done: Promise<unknown>; dueMs: number };

/** The administrator's view of BMCs: their setup, and what they report about their machines. */
export class BmcUseCases {
  readonly #deps: Deps;
  readonly #logs = new WeakMap<ClusterNode, LogReading>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  async status(range = "all"): Promise<BmcSetupResponse[]> {
    const { directory, bmcSetups } = this.#deps;
    const nodes = nodesOfRange(range, directory);
    await bmcSetups.refresh();
    return nodes.map((node) => bmcSetups.stateOf(node));
  }

  /** Requests another setup with a new password. It does not wait for the nodes. */
  async setUp({ range, dryRun = false }: { range: string; dryRun?: boolean }): Promise<ChangeResponse> {
    const { directory, bmcSetups } = this.#deps;
    const { off = [], on = [] } = Object.groupBy(await this.status(range), ({ state }) =>
      state === "off" ? "off" : "on",
    );
    if (!dryRun) await bmcSetups.restart(on.map(({ name }) => nodeNamed(name, directory)));
    return {
      dryRun,
      changed: on.map(({ name }) => name),
      unchanged: [],
      failed: off.map(({ name, detail }) => ({
        name,
        message: detail ?? "the node does not have the setting bmc.configure=true",
      })),
      lines: on.map(({ name }) => `${name}: set up the BMC with a new password`),
    };
  }

  /** Returns the head's own login. @throws AppError("not-found") unless the head has logged in with it */
  login(name: string): { user: string; password: string } {
    const { password } = this.#deps.bmcAccounts.of(nodeNamed(name, this.#deps.directory));
    if (password !== undefined) return { user: bmcAccountName, password };
    throw new AppError("not-found", `the head has no account of its own on the BMC of ${name}`, {
      hint: `provision bmc status ${name}`,
    });
  }

  /** Reads one part from each BMC. A node without Redfish has only the firmware versions that its agent has reported. */
  async inventory(range: string, part: BmcPart, signal: AbortSignal): Promise<BmcInventoryResponse[]> {
    const { directory, tracker, power } = this.#deps;
    const nodes = nodesOfRange(range, directory);
    if (nodes.length > limits.powerNodes)
      throw new AppError(
        "invalid",
        `the range ${exceedsLimit(limits.powerNodes, "nodes")} for one request to BMCs`,
      );
    const hardware = await tracker.hardwareOf(nodes.map(({ id }) => id));
    return await Promise.all(
      nodes.map(async (node) => {
        const { biosVersion: BIOS, bmcVersion: BMC } = hardware.get(node.id) ?? {};
        const firmware = Object.entries({ BIOS, BMC }).flatMap(([name, value]) =>
          value ? { name, value } : [],
        );
        if (part === "firmware" && !power.provides(node, part) && firmware.length > 0)
          return { name: node.name, firmware, errors: {} };
        return { name: node.name, ...(await power.inventory(node, [part], signal)) };
      }),
    );
  }

  /** Reads all parts from a node's BMC, and returns its responses too. */
  record(name: string, signal: AbortSignal): ReturnType<PowerUseCases["recordInventory"]> {
    return this.#deps.power.recordInventory(nodeNamed(name, this.#deps.directory), signal);
  }

  /** Returns what `why` reports about a node's BMC. Unless it `waits`, it uses the event log that it has read before. */
  async problemsOf(
    node: ClusterNode,
    { withLog, waits }: { withLog: boolean; waits: boolean },
  ): Promise<Explanation[]> {
    const { bmcSetups, power } = this.#deps;
    const { state, detail } = bmcSetups.stateOf(node);
    const setup = {
      message: `the setup of its BMC has failed: ${detail}`,
      hint: `provision bmc setup ${node.name}    (tries again, after the cause is fixed)`,
    };
    const log = withLog && power.provides(node, "log") ? this.#readLog(node) : undefined;
    if (log !== undefined && waits) await unlessAborted(log.done, AbortSignal.timeout(logMs.wait));
    return [
      ...(state === "failed" ? [setup] : []),
      ...recentEvents(log?.events ?? [], Date.now())
        .slice(0, maxEventsShown)
        .map(({ age, severity, message }) => ({
          message: `${age} ago, the BMC logged a hardware ${severity === "critical" ? "error" : "warning"}: ${message}`,
          hint: `provision bmc log ${node.name}`,
        })),
    ];
  }

  #readLog(node: ClusterNode): LogReading {
    const reading = this.#logs.get(node) ?? { events: [], done: Promise.resolve(), dueMs: 0 };
    this.#logs.set(node, reading);
    if (performance.now() < reading.dueMs) return reading;
    reading.dueMs = Infinity;
    reading.done = this.#deps.power.inventory(node, ["log"]).then(({ log }) =>
      Object.assign(reading, {
        events: log ?? reading.events,
        dueMs: performance.now() + (log === undefined ? logMs.afterFailure : logMs.reuse),
      }),
    );
    return reading;
  }
}
