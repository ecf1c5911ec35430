import { networkInterfaces } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { isForwarding, loadRuleset, readNat, setForwarding } from "./kernel.ts";
import { isPlainInterfaceName, type NatPlan, renderRuleset } from "./ruleset.ts";

/** How often the table is read, to update the counters and to notice a firewall reload that has flushed it. */
const tableCheckMs = 5000;

/**
 * Masquerades the nodes' traffic. Forwarding is enabled per interface and never globally, so the settings of other
 * programs can be distinguished from ours. The table keeps those interfaces from routing anything else.
 */
export class NatGateway {
  readonly #nft: string;
  readonly #plan: Omit<NatPlan, "enabled">;
  /** The interface of the management network, which is no uplink. */
  readonly #excluded: string | undefined;
  /** Undefined until the table has been loaded. */
  #enabled: readonly string[] | undefined;
  #checkedAtMs = -Infinity;
  #counters: Readonly<Record<string, number>> = {};

  constructor(nft: string, plan: Omit<NatPlan, "enabled">, excluded?: string) {
    this.#excluded = excluded;
    this.#nft = nft;
    this.#plan = plan;
  }

  /** Packet counts since the table was last loaded: `connections` and `blocked`. */
  get counters(): Readonly<Record<string, number>> {
    return this.#counters;
  }

  /** Returns the interfaces through which nodes reach other networks. */
  uplinks(): string[] {
    const names = Object.entries(networkInterfaces())
      .filter(([, addresses = []]) =>
        addresses.some(({ family, internal }) => family === "IPv4" && !internal),
      )
      .map(([label]) => label.replace(/:.*/, ""));
    return [...new Set(names)].filter(
      (name) => name !== this.#plan.device && name !== this.#excluded && isPlainInterfaceName(name),
    );
  }

  /** Brings the table and the forwarding settings up to date. Call it repeatedly, and never concurrently. */
  async update(): Promise<void> {
    let isLoaded = this.#enabled !== undefined;
    let before = this.#enabled ?? [];
    if (!isLoaded || performance.now() - this.#checkedAtMs >= tableCheckMs) {
      const table = await readNat(this.#nft);
      this.#checkedAtMs = performance.now();
      this.#counters = table?.counters ?? {};
      if (!isLoaded) before = table?.enabled ?? [];
      isLoaded &&= table?.device === this.#plan.device;
    }
    const missing = [this.#plan.device, ...this.uplinks()].filter((name) => !isForwarding(name));
    // If another program has made the machine a router, the interfaces that forward are no longer ours to restrict.
    const kept = isForwarding("all") ? [] : before.filter(isForwarding);
    const enabled = [...kept, ...missing].toSorted();
    if (!isLoaded || !isDeepStrictEqual(enabled, before)) {
      await loadRuleset(this.#nft, renderRuleset({ ...this.#plan, enabled }));
      this.#enabled = enabled;
    }
    for (const name of missing) setForwarding(name, true);
  }
}
