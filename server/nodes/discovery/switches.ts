import pLimit from "p-limit";
import { messageOf } from "../../base/lib/errors.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Config } from "../../state/config/config.ts";
import { switchPortOf } from "../../state/model/machine-identity.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { portFinder, type SwitchPort, type SwitchTable } from "./switch-table.ts";

export type SwitchesDeps = {
  switches: Config["switches"];
  /** Returns true for the MAC address of a node or of a machine that has tried to boot. */
  isMachine: (mac: Mac) => boolean;
};

/** The port of a node's plan. `name` has the form `sw1/Gi1/0/7`, with the switch's own spelling. */
export type PlannedPort = { name: string; macs: ReadonlySet<Mac>; error?: undefined } | { error: string };

const concurrentSwitches = 16;

/** Reads the switches' MAC tables, and remembers on which port each machine was last seen, because switches forget quiet machines. */
export class Switches {
  readonly #deps: SwitchesDeps;
  readonly #tables = new Map<string, SwitchTable & { find?: ReturnType<typeof portFinder> }>();
  readonly #lastSeen = new Map<Mac, string>();
  readonly #serially = pLimit(1);

  constructor(deps: SwitchesDeps) {
    this.#deps = deps;
  }

  get isConfigured(): boolean {
    return Object.keys(this.#deps.switches).length > 0;
  }

  /** Reads all switches. One that fails has no table until the next call, so that it identifies no machine. */
  read(signal: AbortSignal = new AbortController().signal): Promise<void> {
    const { switches, isMachine } = this.#deps;
    return this.#serially(async () => {
      if (!this.isConfigured) return;
      const { readSwitch } = await import("./snmp.ts");
      const tables = await pLimit(concurrentSwitches).map(
        Object.entries(switches),
        async ([name, target]) => {
          const table = await readSwitch(target, signal).then(
            (ports) => ({ ports, find: portFinder(ports) }),
            (error: unknown) => ({
              error: `cannot read the switch ${name} (${target.address}): ${messageOf(error)}`,
            }),
          );
          return [name, table] as const;
        },
      );
      signal.throwIfAborted();
      for (const [name, table] of tables) this.#tables.set(name, table);
      for (const mac of this.#lastSeen.keys()) if (!isMachine(mac)) this.#lastSeen.delete(mac);
      // A machine also appears on the links between switches, which have at least as many addresses as its own port.
      for (const { name, macs } of this.#edgePorts().toSorted(
        (one, other) => other.macs.size - one.macs.size,
      ))
        for (const mac of macs) if (isMachine(mac)) this.#lastSeen.set(mac, name);
    });
  }

  /** Returns why switches could not be read the last time. */
  errors(): string[] {
    return [...this.#tables.values()].flatMap(({ error }) => error ?? []);
  }

  lastSeen(mac: Mac): string | undefined {
    return this.#lastSeen.get(mac);
  }

  /** Returns true if the node's plan names a port of one of the switches. */
  hasPlan(node: ClusterNode): boolean {
    return switchPortOf(node.relayPort, this.#deps.switches) !== undefined;
  }

  /** Returns undefined if the node has no port on a switch that has been read. */
  plannedPort(node: ClusterNode): PlannedPort | undefined {
    const plan = switchPortOf(node.relayPort, this.#deps.switches);
    const table = plan && this.#tables.get(plan.switchName);
    if (plan === undefined || table === undefined) return undefined;
    if (table.error !== undefined) return { error: table.error };
    const { switchName, port: planned } = plan;
    const [port, other] = table.find?.(planned) ?? [];
    if (port === undefined) {
      const examples = table.ports.slice(0, 3).map(({ name }) => name);
      return {
        error: `${switchName} has no such port; its ports have names such as ${examples.join(", ")}; if it has a table for each VLAN, set switches.${switchName}.vlans`,
      };
    }
    if (other !== undefined)
      return {
        error: `${switchName} has several ports ${planned}, such as ${port.name} and ${other.name}; use the full name`,
      };
    const name = `${switchName}/${port.name}`;
    if (!this.#isUplink(switchName, port)) return { name, macs: port.macs };
    return {
      error: `${name} has ${port.macs.size} MAC addresses, so it is an uplink; if it is not, raise switches.${switchName}.maxMacs`,
    };
  }

  #isUplink(switchName: string, { macs }: SwitchPort): boolean {
    return macs.size > (this.#deps.switches[switchName]?.maxMacs ?? 0);
  }

  #edgePorts(): SwitchPort[] {
    return [...this.#tables].flatMap(([switchName, table]) =>
      (table.error === undefined ? table.ports : [])
        .filter((port) => !this.#isUplink(switchName, port))
        .map((port) => ({ ...port, name: `${switchName}/${port.name}` })),
    );
  }
}
