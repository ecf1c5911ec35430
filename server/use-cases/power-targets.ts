import { AppError, messageOf } from "../lib/errors.ts";
import { namesText } from "../model/names-text.ts";
import type { ClusterNode } from "../model/node.ts";
import type { PowerDriver, PowerTarget } from "../model/power.ts";
import { type Bmc, bmcOf } from "../model/settings/bmc.ts";
import type { UseCaseDeps } from "./deps.ts";

export type PowerDeps = Pick<UseCaseDeps, "config" | "directory" | "tracker" | "labDriver">;

/** Chooses the driver for a node, and gives it what it needs to know. */
export class PowerTargets {
  readonly #deps: PowerDeps;
  #drivers: Promise<Readonly<Record<string, PowerDriver>>> | undefined;
  #sharing: { revision: number; nodes: Map<string | undefined, ClusterNode[]> } | undefined;

  constructor(deps: PowerDeps) {
    this.#deps = deps;
  }

  bmcOf(node: ClusterNode): Bmc {
    return bmcOf(node, this.#deps.directory);
  }

  /** Returns undefined if the node has no BMC. */
  driverName(node: ClusterNode): string | undefined {
    const { driver, address } = this.bmcOf(node);
    if (driver !== undefined) return driver;
    if (address !== undefined) return "ipmi";
    return this.#deps.labDriver === undefined ? undefined : "lab";
  }

  /**
   * Calls `use` with the node's driver, and aborts the target's signal after `limitMs`.
   * @throws AppError, whose text never contains the password
   */
  async withDriver<T>(
    node: ClusterNode,
    { limitMs, acceptCertificate = false }: { limitMs: number; acceptCertificate?: boolean },
    use: (driver: PowerDriver, target: PowerTarget) => Promise<T>,
  ): Promise<T> {
    const bmc = this.bmcOf(node);
    const driver = await this.#driverOf(node);
    const signal = AbortSignal.timeout(limitMs);
    try {
      return await use(driver, { node, bmc, isUefi: this.#isUefi(node, bmc), acceptCertificate, signal });
    } catch (error) {
      if (signal.aborted)
        throw new AppError("unavailable", `the BMC did not finish within ${limitMs / 1000} s`);
      const { code = "unavailable", hint } = error instanceof AppError ? error : {};
      throw new AppError(code, withoutPassword(messageOf(error), bmc), hint === undefined ? {} : { hint });
    }
  }

  async #driverOf(node: ClusterNode): Promise<PowerDriver> {
    const { config, labDriver } = this.#deps;
    const name = this.driverName(node) ?? "";
    this.#drivers ??= import("../power/drivers.ts").then((module) => module.createPowerDrivers(config));
    const driver = name === "lab" ? await labDriver?.() : (await this.#drivers)[name];
    if (driver === undefined) {
      throw new AppError("invalid", "no BMC is set", {
        hint: "set bmc.address, bmc.user and bmc.password; see provision help power",
      });
    }
    const others = this.#sharingWith(node).map((other) => other.name);
    if (others.length > 0) {
      throw new AppError("conflict", `the same BMC is set for ${namesText(others)}`, {
        hint: "give each node its own bmc.address, bmc.port or bmc.system",
      });
    }
    return driver;
  }

  /** Returns the other nodes with this node's BMC, so that a mistake in a setting cannot switch the wrong machine. */
  #sharingWith(node: ClusterNode): ClusterNode[] {
    const { directory } = this.#deps;
    const keyOf = (each: ClusterNode): string | undefined => {
      const { driver = "ipmi", address, port, system } = this.bmcOf(each);
      if (address === undefined || (driver !== "ipmi" && driver !== "redfish")) return undefined;
      return [address.toLowerCase(), port, driver === "redfish" ? system : ""].join(" ");
    };
    const key = keyOf(node);
    if (key === undefined) return [];
    const revision = directory.revision();
    if (this.#sharing?.revision !== revision)
      this.#sharing = { revision, nodes: Map.groupBy(directory.nodes(), keyOf) };
    return (this.#sharing.nodes.get(key) ?? []).filter(({ id }) => id !== node.id);
  }

  #isUefi(node: ClusterNode, { firmware }: Bmc): boolean {
    const seen = node.macs.map((mac) => this.#deps.tracker.firmwareOf(node, mac));
    return firmware === undefined ? !seen.includes("bios") : firmware === "uefi";
  }
}

/** A BMC or a site's program may repeat the password in an error. */
export function withoutPassword(text: string, { password }: Bmc): string {
  return password === undefined ? text : text.replaceAll(password, "(secret)");
}
