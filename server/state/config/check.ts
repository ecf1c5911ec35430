import { z } from "zod";
import type { ValidationError } from "../../base/lib/errors.ts";
import { protoKeyErrors } from "../../base/lib/reserved-keys.ts";
import { plainMessages } from "../../base/lib/schema-messages.ts";
import type { Config } from "./config.ts";
import { dnsRecordErrors } from "./dns-records.ts";
import { exportClashes } from "./exports.ts";
import { furtherNetwork } from "./network-keys.ts";
import { serverClashes, withServerDefaults } from "./network-services.ts";
import { networkClashes, type NetworkFields, networksOf } from "./networks.ts";
import { configSchema } from "./schema.ts";

/** The keys of a configuration whose values are valid on their own. */
type Sound = Partial<NetworkFields>;

/** Yields the conflicts between keys, each at the key that the administrator would change. */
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
  // A command parses one configuration, so compiling a parser would only delay its start.
  const result = configSchema.safeParse(input, { ...plainMessages, jitless: true });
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
  return { value: withServerDefaults({ ...rest, networks: networksOf(result.data) }) };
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

/** Returns the valid keys of a configuration that has errors, including those of each network. */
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
