import { systemClock } from "../../base/lib/clock.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { mayBeRunning } from "../../state/model/root-readers.ts";
import { type BootValues, RunningNodes } from "../../state/model/running-nodes.ts";
import type { Registry } from "./registry.ts";

type Deps = { directory: Directory; tracker: Tracker; credentials: Credentials; registry: Registry };

/** No event marks the time at which a lost node stops counting as running, so that is checked at this interval. */
const recheckMs = 60_000;

/** Follows the names and addresses that nodes run with. All its sources are stored, so a restarted head knows them too. */
export class RunningNodeWatch {
  readonly #deps: Deps;
  #events = 0;

  /** The nodes whose last boot had other values than the inventory has. There are rarely any. */
  readonly #changed = reconcile({
    inputs: () => [this.#deps.directory.nodes(), this.#deps.registry.givenRevision()],
    run: () =>
      this.#deps.directory.nodes().filter((node) => {
        const { name, ip } = this.#deps.registry.bindingOf(node.id)?.given ?? node;
        return name !== node.name || ip !== node.ip;
      }),
  });

  readonly #running = reconcile({
    inputs: (changed: readonly ClusterNode[]) => [
      changed,
      this.#events,
      Math.floor(systemClock.nowMs() / recheckMs),
    ],
    run: (changed) => this.#find(changed),
  });

  readonly #distinct = reconcile({
    inputs: (values: Map<number, BootValues>, names: Map<string, number>) => [
      JSON.stringify([[...values], [...names]]),
    ],
    run: (values, names) => (values.size === 0 ? RunningNodes.none : new RunningNodes(values, names)),
  });

  constructor(deps: Deps) {
    this.#deps = deps;
    deps.tracker.subscribe(() => void (this.#events += 1));
  }

  /** Returns the same object for as long as it is right. */
  readonly current = (): RunningNodes => {
    const changed = this.#changed();
    return changed.length === 0 ? RunningNodes.none : this.#running(changed);
  };

  /** Returns the node that runs with an address, whether or not the inventory still gives it that one. */
  readonly nodeAt = (ip: Ipv4): ClusterNode | undefined => {
    const { directory } = this.#deps;
    const node = directory.byId(this.current().idAt(ip) ?? -1) ?? directory.byIp(ip);
    return node !== undefined && this.#valuesOf(node)?.ip === ip ? node : undefined;
  };

  #find(changed: readonly ClusterNode[]): RunningNodes {
    const { directory, tracker } = this.#deps;
    const values = new Map<number, BootValues>();
    for (const node of changed) {
      const given = this.#valuesOf(node);
      if (given === undefined) continue;
      // A node that was lost for too long can return after another one has booted with its address.
      const owner = directory.byIp(given.ip);
      const isTaken = owner !== undefined && this.#valuesOf(owner)?.ip === given.ip;
      values.set(node.id, isTaken ? { ...given, ip: node.ip } : given);
    }
    // If two machines use one name, it leads to the one that has it in the inventory.
    const isUsedByOwner = (name: string): boolean => {
      const owner = directory.byName(name);
      if (owner === undefined) return false;
      const given = values.get(owner.id);
      if (given !== undefined) return given.name === name;
      return !["new", "down", "lost"].includes(tracker.stateOf(owner).phase);
    };
    const names = [...values].flatMap(([id, { name }]) => (isUsedByOwner(name) ? [] : [[name, id] as const]));
    return this.#distinct(values, new Map(names));
  }

  /** Returns undefined unless the node still runs the system that the registry knows. */
  #valuesOf(node: ClusterNode): BootValues | undefined {
    const { tracker, credentials, registry } = this.#deps;
    const state = tracker.stateOf(node);
    const binding = registry.bindingOf(node.id);
    // A new boot has the credential of the previous one until its agent starts, and is up before it has a certificate.
    const isRunning = ["up", "lost"].includes(state.phase) && mayBeRunning(state, systemClock.nowMs());
    return isRunning && binding?.credentialDigest === credentials.digestOf(node) ? binding?.given : undefined;
  }
}
