import { networkInterfaces } from "node:os";
import type { Config } from "../state/config/config.ts";
import { readMachineNetwork } from "../state/config/machine.ts";
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";
import { holderOf } from "../base/net/address-holder.ts";
import { run } from "../base/os/processes.ts";
import type { Membership } from "./membership.ts";

type Network = Pick<Config, "interface" | "subnet">;

/** Keeps a head's own address on its interface. The first head's network configuration lacks it until the administrator changes that. */
export class OwnAddress {
  /** Set while the address is missing and cannot be added. */
  problem: PairProblem | undefined;
  readonly #self: Membership["self"];
  readonly #network: Network;
  readonly #log: Log;

  constructor(self: Membership["self"], network: Network, log: Log) {
    this.#self = self;
    this.#network = network;
    this.#log = log;
  }

  async addIfMissing(): Promise<void> {
    const { name, address } = this.#self;
    const reason = await this.#add().catch(messageOf);
    const message = `${name} no longer has its address ${address}, and ${reason}`;
    const hint = `give this machine the address again; to change it, run provision head remove ${name} and join again`;
    if (reason !== undefined && message !== this.problem?.message) this.#log.error({ hint }, message);
    this.problem = reason === undefined ? undefined : { message, hint, blocks: true };
  }

  /** Returns why the address is still missing. */
  async #add(): Promise<string | undefined> {
    const { address } = this.#self;
    const { interface: device, subnet } = this.#network;
    // Node.js does not list an interface without a carrier.
    if (networkInterfaces()[device]?.some((each) => each.address === address) === true) return undefined;
    const { interfaces, flags } = readMachineNetwork();
    if (interfaces[device]?.some((each) => each.address === address) === true) return undefined;
    if (flags[device] === undefined) return `there is no network interface ${device}`;
    if (!flags[device].includes("LOWER_UP")) return `${device} has no link on which to check that it is free`;
    const holder = await holderOf(address, device);
    if (holder !== undefined) return `another machine (${holder}) uses it`;
    await run(["ip", "address", "replace", `${address}/${subnet.bits}`, "dev", device]);
    this.#log.warn(
      { hint: "add it to this machine's network configuration" },
      `added this head's own address ${address} to ${device}`,
    );
    return undefined;
  }
}
