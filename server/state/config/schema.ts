import { z } from "zod";
import { maxGossipSlowdown } from "../../../common/membership.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import { parseIpv4, parseIpv4Range, parseSubnet } from "../../base/lib/ipv4.ts";
import { isLinkLocal, parseIpv6 } from "../../base/lib/ipv6.ts";
import { plainValue, readIpv4 } from "../../base/lib/read-address.ts";
import { readOptionItems } from "../dhcp-options/option-text.ts";
import { protoKeyErrors } from "../../base/lib/reserved-keys.ts";
import { plainMessages } from "../../base/lib/schema-messages.ts";
import { authorizedKeyError, authorizedKeyLines, containsKey } from "../../base/lib/ssh-keys.ts";
import { listSyntax } from "../../base/lib/yaml-by-schema.ts";
import { kernelArgumentSyntax } from "../model/kernel-argument-list.ts";
import { kernelArgumentError } from "../model/kernel-arguments.ts";
import type { DhcpOption } from "../model/node.ts";
import { parseRackCache } from "../model/rack-cache.ts";
import { loaderKinds } from "../model/arch.ts";
import {
  currentTag,
  isImageName,
  isTagName,
  parseReference,
  referenceLengthError,
} from "../model/image-reference.ts";
import { timeZoneForm, timeZonePattern } from "../model/time-zone.ts";
import type { UserRule } from "../../../common/membership.ts";
import { apiSchema } from "./api-schema.ts";
import type { Config } from "./config.ts";
import { cronPatterns } from "./cron.ts";
import { dnsRecordErrors, dnsRecordsSchema } from "./dns-records.ts";
import { exportClashes, exportsSchema, maxNfsLeaseSeconds, nfsSourceSchema } from "./exports.ts";
import { serverClashes, withServerDefaults } from "./network-services.ts";
import { networkClashes, type NetworkFields, networksOf } from "./networks.ts";

/** A zod type that reads text by one of our parsers. */
function parsed<T>(parse: (text: string) => T | undefined, expected: string) {
  return z.string({ error: `expected ${expected}` }).transform((text, context) => {
    const value = parse(text);
    if (value !== undefined) return value;
    context.addIssue({ code: "custom", message: `${JSON.stringify(text)} is not ${expected}` });
    return z.NEVER;
  });
}

/** Rewrites every address in a subnet or a range in its canonical form. */
function withCanonicalAddresses(text: string): string {
  return plainValue(text).replaceAll(/[\d.]+/g, (address) => readIpv4(address).value ?? address);
}

const ipv4 = z.string({ error: "expected an IPv4 address such as 10.0.1.1" }).transform((text, context) => {
  const { value, error } = readIpv4(text);
  if (error === undefined) return value;
  context.addIssue({ code: "custom", message: `${JSON.stringify(text)} ${error}` });
  return z.NEVER;
});
const ipv6 = parsed(parseIpv6, "an IPv6 address such as fd77::1");
const anyAddress = parsed(
  (text) => readIpv4(text).value ?? parseIpv6(text),
  "an IP address such as 192.0.2.53",
);
const serverSwitch = z.boolean({ error: "expected true or false" }).default(false);
const absolutePath = z
  .string()
  .regex(/^\/[^\0]*$/, "expected an absolute path")
  .transform((path) => (path.length > 1 ? path.replace(/\/+$/, "") : path));
const port = z
  .int("expected a port number")
  .min(1, "expected a port number from 1 to 65535")
  .max(65_535, "expected a port number from 1 to 65535");
const domainName = z
  .string()
  .regex(
    /^(?=.{1,253}$)[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$/,
    "expected a lower-case domain name such as cluster.lan, of at most 253 characters and 63 in each label",
  );
/** Also accepts any printable word, as an earlier release did. Boots omit an invalid one, and commands warn about it. */
const kernelArgument = z.string().superRefine((text, context) => {
  const message = /^[!-~]+$/.test(text) ? undefined : kernelArgumentError(text);
  if (message !== undefined) context.addIssue({ code: "custom", message });
});
/** Also accepts a damaged key that has the right outline, as an earlier release did. `parseConfig` warns about it. */
const publicKey = z.string("expected an OpenSSH public key").superRefine((text, context) => {
  const hasOutline = /^(?:ssh-|ecdsa-|sk-)[a-z0-9@.-]+ [A-Za-z0-9+/]+={0,3}(?: [^\n\r]*)?$/.test(text);
  const message = hasOutline ? undefined : authorizedKeyError(text);
  if (message !== undefined) context.addIssue({ code: "custom", message });
});
const authorizedKeys = z.array(publicKey).register(listSyntax, {
  split: authorizedKeyLines,
  splitsItems: true,
  // A comma in the options comes before the key, and a comma in the comment is not followed by another key.
  comma: (item, next) =>
    containsKey(item) && (containsKey(next) || /^[\w-]+="|^no-|^restrict$|^cert-authority$/.test(next))
      ? "separates"
      : "joins",
});

/** `1000-60000`. */
function parseUserRule(text: string): UserRule | undefined {
  const [, first, last] = /^(\d{1,10})-(\d{1,10})$/.exec(text) ?? [];
  const [uidMin, uidMax] = [Number(first), Number(last)];
  return first !== undefined && uidMin >= 1 && uidMin <= uidMax && uidMax < 2 ** 32 - 1
    ? { uidMin, uidMax }
    : undefined;
}

const subnet = parsed((text) => parseSubnet(withCanonicalAddresses(text)), "a subnet such as 10.0.1.0/24");
const addressOrSubnet = parsed((given) => {
  const text = withCanonicalAddresses(given);
  const base = parseIpv4(text.replace(/\/32$/, ""));
  return base === undefined ? parseSubnet(text) : { base, bits: 32 };
}, "an IPv4 address or a subnet such as 10.0.1.0/24");
const poolText = "a range of addresses such as 10.0.1.200-10.0.1.250";
const pool = z
  .union([z.string(), z.array(z.string())], { error: `expected ${poolText}, or a list of them` })
  .transform((value, context) =>
    [value].flat().flatMap((text, index) => {
      const range = parseIpv4Range(withCanonicalAddresses(text));
      if (range !== undefined) return [range];
      const path = typeof value === "string" ? [] : [index];
      context.addIssue({ code: "custom", path, message: `${JSON.stringify(text)} is not ${poolText}` });
      return [];
    }),
  );
const leaseSeconds = z
  .int()
  .min(60, "must be at least 60 seconds")
  .max(31_536_000, "must be at most 31536000 seconds (one year)");

/** DHCP options by name or number. */
const dhcpOptions = z
  .record(z.string(), z.union([z.string(), z.array(z.string())], "expected a value or a list"), {
    error: "expected options such as ntp-servers: 10.0.1.1",
  })
  .transform((given, context) =>
    Object.entries(given).flatMap(([name, value]): DhcpOption[] => {
      const read = readOptionItems(name, [value].flat());
      if ("option" in read) return [read.option];
      context.addIssue({ code: "custom", path: [name], message: read.fault });
      return [];
    }),
  );

const segmentName = z
  .string()
  .regex(/^[^\s/]{1,63}$/, "expected a name of 1 to 63 characters without spaces or slashes");

const rackCache = parsed(parseRackCache, "an HTTP URL with an IPv4 address, such as http://10.0.2.5:8080");

const furtherNetwork = z.strictObject({
  subnet,
  sharedNetwork: segmentName.exactOptional(),
  /** Alias of `sharedNetwork`. */
  wire: segmentName.exactOptional(),
  pool: pool.exactOptional(),
  router: ipv4.exactOptional(),
  dns: z.array(ipv4).exactOptional(),
  domain: domainName.exactOptional(),
  leaseSeconds: leaseSeconds.exactOptional(),
  options: dhcpOptions.exactOptional(),
  cache: rackCache.exactOptional(),
});

const accountNames = z
  .array(
    z
      .string()
      .regex(
        /^[^\s:,#+\p{Cc}-][^:,\p{Cc}]{0,255}$/u,
        "expected the name of a user or group, of at most 256 characters",
      ),
    "expected a list of names",
  )
  .default([]);

/** The format of the configuration file. A file without `version` has version 1. */
export const configVersion = 1;

/** Validates each key on its own. `checkConfig` adds the checks between keys. */
export const configSchema = z.strictObject({
  version: z.literal(configVersion, `expected ${configVersion}`).default(configVersion),
  interface: z
    .string()
    .regex(/^[^\s/:]{1,15}$/, "expected a network interface such as eth0, of at most 15 characters"),
  address: ipv4,
  subnet,
  dhcp: z
    .strictObject({
      mode: z.enum(["server", "proxy"]).default("server"),
      probe: z.enum(["auto", "off"]).default("auto"),
      broadcast: z.enum(["asked", "always"]).default("asked"),
    })
    .prefault({}),
  pool: pool.exactOptional(),
  leaseSeconds: leaseSeconds.default(3600),
  domain: domainName.default("cluster.lan"),
  router: ipv4.exactOptional(),
  dns: z.array(ipv4).default([]),
  cache: rackCache.exactOptional(),
  networks: z.array(furtherNetwork).default([]),
  options: dhcpOptions.default([]),
  networkServices: z
    .strictObject({
      dns: serverSwitch,
      dnsForwarders: z
        .array(anyAddress, "expected a list of IP addresses")
        .max(3, "must have at most 3 addresses")
        .exactOptional(),
      dnsRecords: dnsRecordsSchema(anyAddress, port).exactOptional(),
      nat: serverSwitch,
      ntp: serverSwitch,
      logs: serverSwitch,
      logMebibytes: z
        .int("expected a size in MiB")
        .min(1, "must be at least 1")
        .max(1_048_576, "must be at most 1048576 (1 TiB)")
        .default(1024),
    })
    .prefault({}),
  authoritative: z.boolean().default(true),
  ipv6: z
    .strictObject({
      address: ipv6.refine(
        (ip) => !isLinkLocal(ip),
        "a link-local address cannot be used; choose a global or unique local address such as fd77::1",
      ),
      dns: z.array(ipv6).default([]),
    })
    .exactOptional(),
  unknownMachines: z.enum(["wait", "address", "ignore"]).default("wait"),
  image: z
    .string()
    .refine((text) => parseReference(text) !== undefined, {
      error: ({ input }) => referenceLengthError(String(input)) ?? "expected an image such as debian-13",
    })
    .default("debian-13"),
  images: z
    .record(
      z
        .string()
        .refine(isImageName, "expected the name of an image, such as debian-13, of at most 63 characters"),
      z.strictObject({
        schedule: z
          .string()
          .refine(
            (text) => cronPatterns(text).length > 0,
            'expected a cron expression such as "0 3 * * 0" (Sundays at 03:00)',
          ),
        tag: z
          .string()
          .refine(isTagName, "expected a tag such as canary, of at most 32 characters")
          .default(currentTag),
        keep: z.int("expected a number of versions").min(0, "must be at least 0").default(3),
      }),
    )
    .default({}),
  imageStore: absolutePath.default("/var/lib/provision/images"),
  stateDirectory: absolutePath.default("/var/lib/provision"),
  socket: absolutePath.default("/run/provision/api.sock"),
  api: apiSchema(port, absolutePath),
  sharedDirectory: absolutePath.default("/srv/provision/shared"),
  sharedSource: nfsSourceSchema.exactOptional(),
  slurmDirectory: absolutePath.exactOptional(),
  exports: exportsSchema,
  loader: z.enum(loaderKinds).default("ipxe"),
  loaderDirectory: absolutePath.default("/usr/lib/ipxe"),
  raspberryPiDirectory: absolutePath.exactOptional(),
  authorizedKeys: authorizedKeys.default([]),
  kernelArguments: z.array(kernelArgument).register(listSyntax, kernelArgumentSyntax).default([]),
  templates: absolutePath.exactOptional(),
  boot: z
    .strictObject({
      concurrent: z
        .int("expected a number of machines")
        .min(1, "must be at least 1")
        .max(100_000, "must be at most 100000")
        .default(64),
      cacheMebibytes: z
        .int("expected a size in MiB")
        .min(0, "must be at least 0")
        .max(1_048_576, "must be at most 1048576 (1 TiB)")
        .default(256),
      natAddresses: z.array(addressOrSubnet, "expected a list of addresses or subnets").default([]),
    })
    .prefault({}),
  nfs: z
    .strictObject({
      backend: z.enum(["auto", "ganesha", "kernel", "none"]).default("auto"),
      clients: z.enum(["nodes", "subnet"]).default("subnet"),
      portableRoots: z.boolean().exactOptional(),
      leaseSeconds: z
        .int("expected a number of seconds")
        .min(20, "must be at least 20")
        .max(maxNfsLeaseSeconds, `must be at most ${maxNfsLeaseSeconds}`)
        .exactOptional(),
    })
    .prefault({}),
  tftp: z
    .strictObject({ singlePort: z.boolean({ error: "expected true or false" }).default(false) })
    .prefault({}),
  cluster: z
    .strictObject({
      users: parsed(parseUserRule, "a range of UIDs such as 1000-60000").default({
        uidMin: 1000,
        uidMax: 60_000,
      }),
      rootJobs: z.boolean({ error: "expected true or false" }).default(false),
      agent: z.boolean({ error: "expected true or false" }).default(true),
      gossipSlowdown: z
        .int("expected a whole number")
        .min(1, "must be at least 1")
        .max(maxGossipSlowdown, `must be at most ${maxGossipSlowdown}`)
        .default(1),
    })
    .prefault({}),
  accounts: z
    .strictObject({
      enabled: z.boolean({ error: "expected true or false" }).default(false),
      extraUsers: accountNames,
      extraGroups: accountNames,
      checkAccess: z.boolean({ error: "expected true or false" }).default(false),
      pollSeconds: z
        .int("expected a number of seconds")
        .min(1, "must be at least 1")
        .max(86_400, "must be at most 86400 (one day)")
        .default(2),
    })
    .prefault({}),
  health: z
    .strictObject({ drain: z.boolean({ error: "expected true or false" }).default(false) })
    .prefault({}),
  recovery: z
    .strictObject({
      limits: z.boolean({ error: "expected true or false" }).default(false),
      reboot: z.boolean({ error: "expected true or false" }).default(false),
      netconsole: z.boolean({ error: "expected true or false" }).default(false),
      powerCycle: z.boolean({ error: "expected true or false" }).default(false),
      drain: z.boolean({ error: "expected true or false" }).default(false),
    })
    .prefault({}),
  liveUpdates: z.boolean({ error: "expected true or false" }).exactOptional(),
  timezone: z
    .string(`expected ${timeZoneForm}`)
    .regex(timeZonePattern, `expected ${timeZoneForm}`)
    .exactOptional(),
  requireTls: z.boolean({ error: "expected true or false" }).default(false),
  ports: z
    .strictObject({
      dhcp: port.default(67),
      bootServer: port.default(4011),
      tftp: port.default(69),
      http: port.default(8080),
      nfs: port.default(2049),
      logs: port.default(8514),
    })
    .prefault({}),
});

type Fields = z.output<typeof configSchema>;

/** As much of a configuration as is right by itself. */
type Sound = Partial<Omit<Fields, "networks"> & Pick<NetworkFields, "networks">>;

/** What holds between fields; each is reported at the field that a person would change. */
function* clashes(config: Sound): Generator<ValidationError> {
  yield* networkClashes(config);
  yield* exportClashes(config);
  yield* serverClashes(config);
  if (config.domain !== undefined) {
    const others = (config.networks ?? []).flatMap(({ domain }) => domain ?? []);
    yield* dnsRecordErrors(config.networkServices?.dnsRecords ?? {}, [config.domain, ...others]);
  }
  for (const key of ["imageStore", "stateDirectory"] as const) {
    if (`${config[key]}/`.startsWith(`${config.sharedDirectory}/`)) {
      yield {
        path: [key],
        message: `must not be inside the shared directory ${config.sharedDirectory}, because nodes could write to it`,
      };
    }
  }
  const ports = config.ports;
  if (ports !== undefined && ports.http === ports.nfs)
    yield { path: ["ports", "http"], message: "must differ from ports.nfs" };
  if (ports !== undefined && [ports.http, ports.nfs].includes(config.api?.port ?? 0))
    yield { path: ["api", "port"], message: "must differ from ports.http and ports.nfs" };
  if (ports !== undefined && ports.dhcp === ports.tftp)
    yield { path: ["ports", "tftp"], message: "must differ from ports.dhcp" };
  if (ports !== undefined && (ports.bootServer === ports.tftp || ports.bootServer === ports.dhcp))
    yield { path: ["ports", "bootServer"], message: "must differ from ports.dhcp and ports.tftp" };
}

/** Checks the keys that depend on `dhcp.mode`: a server needs a pool for unknown machines, and a proxy assigns no addresses. */
function* modeClashes(
  { dhcp, ipv6 }: Sound,
  hasPool: boolean,
  needsPool: boolean,
): Generator<ValidationError> {
  if (dhcp?.mode === "proxy" && ipv6 !== undefined) {
    yield {
      path: ["ipv6"],
      message: "cannot be used with dhcp.mode proxy, in which the head assigns no addresses; remove this key",
    };
  }
  if (dhcp?.mode === "server" && needsPool && !hasPool) yield { path: ["pool"], message: "is missing" };
  if (dhcp?.mode === "proxy" && hasPool) {
    yield {
      path: ["pool"],
      message:
        "cannot be used with dhcp.mode proxy, in which another DHCP server assigns the addresses; remove this key",
    };
  }
}

/** Validates a parsed configuration and returns all errors. An invalid value does not hide a conflict between two others. */
export function checkConfig(
  input: unknown,
  { needsPool = true }: { needsPool?: boolean } = {},
): { value: Omit<Config, "file"> } | { issues: readonly ValidationError[] } {
  const result = configSchema.safeParse(input, plainMessages);
  const issues = result.success ? [] : result.error.issues.flatMap((issue) => issuesOf(issue, input));
  issues.push(...protoKeyErrors(input).filter(({ path }) => path.length > 1));
  const sound = result.success ? result.data : soundFields(input);
  issues.push(...clashes(sound), ...modeClashes(sound, Object.hasOwn(Object(input), "pool"), needsPool));
  if (issues.length > 0 || !result.success) return { issues };
  const {
    version: _version,
    pool: _pool,
    router: _router,
    dns: _dns,
    cache: _cache,
    leaseSeconds: _seconds,
    ...rest
  } = result.data;
  const { liveUpdates = rest.accounts.enabled } = rest;
  return { value: withServerDefaults({ ...rest, liveUpdates, networks: networksOf(result.data) }) };
}

function issuesOf(issue: z.core.$ZodIssue, input: unknown): ValidationError[] {
  const path = issue.path.map(String);
  if (issue.code === "unrecognized_keys") {
    return issue.keys.map((key) => ({ path: [...path, key], message: "there is no such setting" }));
  }
  const absent =
    (issue.code === "invalid_type" || issue.code === "invalid_union") &&
    !Object.hasOwn(Object(within(input, path.slice(0, -1))), path.at(-1) ?? "");
  return [{ path, message: absent ? "is missing" : issue.message }];
}

function within(input: unknown, path: readonly string[]): unknown {
  return path.reduce<unknown>((value, key) => (Object(value) as Record<string, unknown>)[key], input);
}

/** The fields of a faulty configuration that are right by themselves; of each network too. */
function soundFields(input: unknown): Sound {
  const given: unknown = (Object(input) as { networks?: unknown }).networks;
  const networks = Array.isArray(given) ? given.map((each) => soundOf(furtherNetwork.shape, each)) : [];
  return { ...soundOf(configSchema.shape, input), networks };
}

function soundOf<Shape extends z.ZodRawShape>(
  shape: Shape,
  input: unknown,
): Partial<z.output<z.ZodObject<Shape>>> {
  const entries = Object.entries(shape).flatMap(([key, type]) => {
    const result = z.safeParse(type, (Object(input) as Record<string, unknown>)[key]);
    return result.success && result.data !== undefined ? [[key, result.data]] : [];
  });
  return Object.fromEntries(entries) as Partial<z.output<z.ZodObject<Shape>>>;
}
