import type { z } from "zod";
import type { ValidationError } from "../../base/lib/errors.ts";
import type { Immutable } from "../../base/lib/immutable.ts";
import type { Network } from "../model/network.ts";
import type { configSchema } from "./schema.ts";
import type { Isolation } from "../model/isolation.ts";

/** The keys of the file, each validated on its own. `schema.ts` describes them. */
export type ConfigKeys = Immutable<z.output<typeof configSchema>>;

/** These keys of the file become part of `networks`. */
type NetworkKey = "networks" | "pool" | "router" | "dns" | "cache" | "leaseSeconds";

/**
 * The head's validated, immutable configuration, as returned by `loadConfig`. `networks`, `options` and `ipv6` already direct clients
 * to the `networkServices` that are on.
 */
export type Config = Omit<ConfigKeys, NetworkKey | "version"> & {
  /** The file it came from. */
  file: string;
  /** Set if the file has errors and this is only its valid part. No head runs with it. */
  salvaged?: true;
  /** Set while this machine is one of two heads. It is not a key of the file. */
  isMember?: true;
  /** Set on the head of a test cluster. It is not a key of the file. */
  isolation?: Isolation;
  /** Mistakes in the file that an earlier release accepted, and that therefore do not stop the head. */
  warnings?: readonly ValidationError[];
  /** Keys of the file that have been removed or renamed. Only `doctor` mentions them, because they do no harm. */
  formerKeys?: readonly ValidationError[];
  /** Set if the file itself turns `accounts.checkAccess` on. An older cache of accounts does not record whom the check has removed. */
  statesAccessCheck?: true;
  /** Every network that is served. The first is that of `subnet`, and no two overlap. */
  networks: readonly [Network, ...Network[]];
};

export type ManagementNetwork = NonNullable<Config["management"]>;

/** An interface of the head with the addresses that it must have. */
export type InterfaceConfig = Pick<Config, "file" | "interface" | "address" | "subnet" | "ipv6">;

export type ApiConfig = Config["api"];

/** Returns the configuration with which one of two heads serves. */
export function asMember(config: Config): Config {
  return { ...config, isMember: true };
}

/** Returns the configuration in proxyDHCP mode, without pools and DHCPv6. */
export function asProxy(config: Config): Config {
  const { ipv6: _, ...others } = config;
  const withoutPools = (network: Network): Network => ({ ...network, pools: [] });
  const [own, ...further] = config.networks;
  return {
    ...others,
    networks: [withoutPools(own), ...further.map(withoutPools)],
    dhcp: { ...config.dhcp, mode: "proxy" },
  };
}
