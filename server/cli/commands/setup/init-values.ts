import type { ConfigValues } from "../../../state/config/template.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { parseIpv4, parseSubnet } from "../../../base/lib/ipv4.ts";
import { authorizedKeyError, authorizedKeyLines } from "../../../base/lib/ssh-keys.ts";
import { poolOf, type Proposal } from "./proposal.ts";

/** Flags of `provision init`, as commander names them. */
export type InitFlags = Partial<Pick<ConfigValues, (typeof network | typeof optional)[number] | "pool">> & {
  proxy?: boolean;
  export?: readonly string[];
  authorizedKey?: readonly string[];
} & Partial<Record<`${"dhcp" | "bootServer" | "tftp" | "http" | "nfs"}Port`, number>>;

type Ports = NonNullable<ConfigValues["ports"]>;

const network = ["interface", "address", "subnet"] as const;
const optional = [
  ...(["domain", "router", "dns", "leaseSeconds", "image", "imageStore", "stateDirectory"] as const),
  ...(["sharedDirectory", "loaderDirectory", "raspberryPiDirectory", "socket"] as const),
  ...(["nfsBackend", "tftpSinglePort"] as const),
];

/**
 * Merges the options with the values derived from the interface's address. Options take precedence.
 * @throws AppError("invalid") listing every required option that is missing.
 */
export function valuesOf(flags: InitFlags, proposal: Proposal | undefined): ConfigValues {
  const known: Partial<Record<(typeof network)[number] | "pool", string>> = {
    ...proposal,
    ...pick(flags, [...network, "pool"]),
    ...poolOfFlags(flags, proposal),
  };
  // An explicit --pool is kept, so that validation rejects it together with --proxy.
  if (flags.proxy === true && flags.pool === undefined) delete known.pool;
  const needed = flags.proxy === true ? network : ([...network, "pool"] as const);
  const missing = needed.filter((key) => known[key] === undefined);
  if (missing.length > 0) {
    const errors = missing.map((key) => ({
      path: [`--${key}`],
      message: "required, because it cannot be derived from the network interface",
    }));
    throw new AppError("invalid", "cannot create the configuration: required values are missing", { errors });
  }
  const { authorizedKey } = flags;
  const ports = portsOf(flags);
  return {
    ...(known as Record<(typeof network)[number], string>),
    ...(flags.proxy === true ? { dhcpMode: "proxy" } : {}),
    ...pick(flags, optional),
    ...(authorizedKey === undefined ? {} : { authorizedKeys: keysOf(authorizedKey) }),
    ...(flags.export === undefined ? {} : { exports: Object.fromEntries(flags.export.map(exportEntry)) }),
    ...(Object.keys(ports).length === 0 ? {} : { ports }),
  };
}

/** Returns the keys in the values of --authorized-key. Each value may be a whole authorized_keys file. */
function keysOf(values: readonly string[]): string[] {
  const errors = values.flatMap((value) => {
    const lines = authorizedKeyLines(value);
    // The further lines of a key in another format would only repeat the error.
    const errors = (/^-{4}/.test(lines[0] ?? "-----") ? [lines[0] ?? ""] : lines).map(authorizedKeyError);
    return errors.flatMap((error, index) =>
      error === undefined
        ? []
        : [{ path: ["--authorized-key"], message: errors.length > 1 ? `key ${index + 1}: ${error}` : error }],
    );
  });
  if (errors.length === 0) return values.flatMap(authorizedKeyLines);
  throw new AppError("invalid", "cannot create the configuration: some values are invalid", { errors });
}

/** Parses `DIRECTORY`, `DIRECTORY:ro` or `DIRECTORY:rw`. */
function exportEntry(text: string): [string, { access: "ro" | "rw" }] {
  const [, directory = text, access] = /^(.*):(r[ow])$/.exec(text) ?? [];
  return [directory, { access: access === "ro" ? "ro" : "rw" }];
}

/** Derives the pool from --subnet when --pool is not given. */
function poolOfFlags(
  { subnet, pool, address }: InitFlags,
  proposal: Proposal | undefined,
): { pool?: string } {
  const own = parseIpv4(address ?? proposal?.address ?? "");
  const given = parseSubnet(subnet ?? "");
  if (pool !== undefined || given === undefined || own === undefined) return {};
  const derived = poolOf(given, own);
  return derived === undefined ? {} : { pool: derived };
}

function portsOf({ dhcpPort, bootServerPort, tftpPort, httpPort, nfsPort }: InitFlags): Ports {
  const entries = Object.entries({
    dhcp: dhcpPort,
    bootServer: bootServerPort,
    tftp: tftpPort,
    http: httpPort,
    nfs: nfsPort,
  });
  return Object.fromEntries(entries.filter(([, port]) => port !== undefined));
}

function pick<K extends keyof InitFlags>(flags: InitFlags, keys: readonly K[]): Pick<InitFlags, K> {
  const entries = keys.map((key) => [key, flags[key]] as const);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined)) as Pick<InitFlags, K>;
}

/** Returns the option that corresponds to an error location such as `/etc/provision/provision.yaml:9: ports.http`. */
export function flagOfKey(place: string): string {
  const [key = "", part] = place
    .slice(place.lastIndexOf(": ") + 1)
    .trim()
    .split(".");
  if (key === "ports" && part !== undefined) return `--${hyphenated(part)}-port`;
  if (key === "exports") return "--export";
  if (key === "dhcp") return "--proxy";
  if (key === "nfs") return "--nfs-backend";
  if (key === "tftp") return "--tftp-single-port";
  if (key === "authorizedKeys") return "--authorized-key";
  return `--${hyphenated(key)}`;
}

function hyphenated(key: string): string {
  return key.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}
