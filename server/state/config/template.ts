import { stringify } from "yaml";
import { z } from "zod";
import { defaultOf, documentationOf } from "../../base/lib/described.ts";
import type { Immutable } from "../../base/lib/immutable.ts";
import { unwrap } from "../../base/lib/yaml-by-schema.ts";
import { configSchema, configVersion } from "./schema.ts";

type Schema = z.core.$ZodType;

/** These keys are written as they are given. */
const plainKeys = [
  ...(["interface", "address", "subnet", "pool", "leaseSeconds", "domain", "router", "dns", "ipv6"] as const),
  ...(["networkServices", "unknownMachines", "image", "imageStore", "stateDirectory", "socket"] as const),
  ...(["sharedDirectory", "slurmDirectory", "exports", "loader", "loaderDirectory"] as const),
  ...(["raspberryPiDirectory", "authorizedKeys", "kernelArguments", "templates"] as const),
  ...(["timezone", "locale", "authoritative"] as const),
  ...(["management", "switches", "smallInitrds", "nicNumbering", "testCluster"] as const),
];

/** The values that `provision init` writes to a new configuration file. All other keys keep their defaults. */
export type ConfigValues = Immutable<
  Pick<z.input<typeof configSchema>, Exclude<(typeof plainKeys)[number], "pool"> | "ports">
> & {
  pool?: string;
  dhcpMode?: string;
  tftpSinglePort?: boolean;
  nfsBackend?: string;
  rootJobs?: boolean;
  headAgent?: boolean;
  gossipSlowdown?: number;
  accounts?: boolean;
};

/** `init`, the lab and Vagrant start from these values. docs/test-clusters.md lists where a test cluster differs. */
export const newHeadValues = {
  accounts: true,
  timezone: "head",
  locale: "head",
  networkServices: { dns: true, nat: true, ntp: true, logs: true },
} as const satisfies Partial<ConfigValues>;

const header = `# Configuration of a Provision head. Commented-out keys show the default value or an example.
# Check changes with \`provision doctor\`, then restart the head to apply them.
`;

/** Renders a configuration file with a description of each key. Keys without a value are commented out. */
export function renderConfigFile(values: ConfigValues): string {
  const active = activeKeys(values);
  const entries = Object.entries(configSchema.shape).map(([key, field]) => {
    // The head is the most likely router.
    const sample = key === "router" ? values.address : sampleOf(field);
    const isActive = active[key] !== undefined;
    const yaml = stringify({ [key]: isActive ? active[key] : sample }, { lineWidth: 0 });
    return commentedOut(commentOn(field)) + (isActive ? yaml : commentedOut(yaml));
  });
  return [header, ...entries].join("\n");
}

/** Returns the keys to write. A new cluster also opts in to what would change a working cluster, or resets machines. */
function activeKeys(values: ConfigValues): Record<string, unknown> {
  const { dhcpMode, tftpSinglePort, nfsBackend, rootJobs, headAgent, gossipSlowdown, accounts, ports } =
    values;
  return {
    ...Object.fromEntries(plainKeys.map((key) => [key, values[key]])),
    version: configVersion,
    imageIpxe: true,
    nicNumbering: values.nicNumbering ?? "firmware-order",
    smallInitrds: values.smallInitrds ?? true,
    dhcp: dhcpMode === undefined ? undefined : { mode: dhcpMode },
    tftp: tftpSinglePort === undefined ? undefined : { singlePort: tftpSinglePort },
    nfs: nfsBackend === undefined ? undefined : { backend: nfsBackend },
    cluster:
      (rootJobs ?? headAgent ?? gossipSlowdown) === undefined
        ? undefined
        : sampleOf(configSchema.shape.cluster, { rootJobs, agent: headAgent, gossipSlowdown }),
    accounts: accounts === undefined ? undefined : { enabled: accounts },
    recovery: { netconsole: true, powerCycle: true },
    ports: ports && sampleOf(configSchema.shape.ports, ports),
  };
}

/** Returns the example of a key, or else its default. In a section, the values of `given` take precedence. */
function sampleOf(field: Schema, given: Readonly<Record<string, unknown>> = {}): unknown {
  const { schema } = unwrap(field);
  if (!(schema instanceof z.ZodObject)) return documentationOf(field)?.example ?? defaultOf(field);
  const fields = Object.entries<Schema>(schema.shape);
  return Object.fromEntries(fields.map(([key, each]) => [key, given[key] ?? sampleOf(each)]));
}

/** Returns the description of a key, followed by `name: description` for each key directly below it or below its entries. */
function commentOn(field: Schema): string {
  const outer = unwrap(field).schema;
  const schema = outer instanceof z.ZodRecord ? unwrap(outer.valueType).schema : outer;
  const own = documentationOf(field)?.description.split("\n") ?? [];
  const nested = Object.entries<Schema>(schema instanceof z.ZodObject ? schema.shape : {}).map(
    ([key, each]) => {
      const description = documentationOf(each)?.description ?? "";
      return wrapped(
        `${key}: ${description.replace(/^[A-Z](?![A-Z])/, (first) => first.toLowerCase())}`,
        "  ",
      );
    },
  );
  return [...own.map((line) => wrapped(line, "")), ...nested].join("");
}

/** Breaks text into lines of about 120 characters, but not within a code span. All lines but the first get `indent`. */
function wrapped(text: string, indent: string): string {
  const joined = text.replaceAll(/`.*?`/g, (code) => code.replaceAll(" ", "\0"));
  const lines = joined.match(/(?:^|\S).{0,117}(?= |$)/g) ?? [];
  return `${lines.join(`\n${indent}`).replaceAll("\0", " ")}\n`;
}

function commentedOut(text: string): string {
  return text.replaceAll(/^(?=.)/gm, "# ");
}
