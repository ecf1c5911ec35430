import type { z } from "zod";
import type { ValidationError } from "../../../base/lib/errors.ts";
import type { Immutable } from "../../../base/lib/immutable.ts";
import { protoKeyErrors } from "../../../base/lib/reserved-keys.ts";
import { plainMessages } from "../../../base/lib/schema-messages.ts";
import { contentOf } from "./file-content.ts";
import { settingsSchema } from "./schema.ts";

/**
 * The configuration of a node apart from its identity: network, disks, files, services. `schema.ts` defines the fields. Nodes, groups, the
 * cluster file (YAML) and the database (JSON) all use this shape, and every part is optional.
 *
 * Maps merge by name and, within a name, by field. The node takes precedence, then its groups in order, each before its parents. A name
 * set to `null` removes the inherited entry. Lists are inherited whole.
 */
export type Settings = Immutable<z.output<typeof settingsSchema>>;

/** The settings of one node after inheritance. They contain no `null`. */
export type EffectiveSettings = Immutable<z.output<typeof settingsSchema>, null>;

type Entry<Section extends Readonly<Record<string, unknown>> | undefined> = NonNullable<Section>[string];

export type Interface = Entry<EffectiveSettings["interfaces"]>;
export type LinkAddressing = Pick<Interface, "addresses" | "mtu" | "routes">;
export type Route = NonNullable<Interface["routes"]>[number];
export type Bond = Entry<EffectiveSettings["bonds"]>;
export type BondMode = NonNullable<Bond["mode"]>;
export type Vlan = Entry<EffectiveSettings["vlans"]>;
export type Bridge = Entry<EffectiveSettings["bridges"]>;
export type RaidArray = Entry<EffectiveSettings["arrays"]>;
export type FileSystem = Entry<EffectiveSettings["filesystems"]>;
export type NodeMount = Entry<EffectiveSettings["mounts"]>;
export type NodeFile = Entry<EffectiveSettings["files"]>;

/** Validates settings from a request or a file. Error paths are relative to the settings: `["bonds", "bond0", "mode"]`. */
export function readSettings(value: unknown): { settings: Settings } | { errors: ValidationError[] } {
  const given = withoutByteArrays(value);
  const result = settingsSchema.safeParse(given, plainMessages);
  const errors = [...protoKeyErrors(given), ...(result.error?.issues.flatMap(issueErrors) ?? [])];
  return result.success && errors.length === 0 ? { settings: result.data } : { errors };
}

/** Converts the byte arrays that YAML's `!!binary` tag produces to `FileContent`, which the schema accepts. */
function withoutByteArrays(settings: unknown): unknown {
  const { files } = Object(settings) as { files?: unknown };
  const entries = Object.entries(Object(files) as Record<string, { content?: unknown } | null>);
  if (!entries.some(([, file]) => file?.content instanceof Uint8Array)) return settings;
  const converted = entries.map(([path, file]) => [
    path,
    file?.content instanceof Uint8Array ? { ...file, content: contentOf(file.content) } : file,
  ]);
  return { ...(settings as object), files: Object.fromEntries(converted) as unknown };
}

function issueErrors(issue: z.core.$ZodIssue): ValidationError[] {
  const path = issue.path.map(String);
  if (issue.code === "invalid_key") return [{ path, message: issue.issues[0]?.message ?? issue.message }];
  if (issue.code !== "unrecognized_keys") return [{ path, message: issue.message }];
  return issue.keys.map((key) => ({ path: [...path, key], message: "there is no such setting" }));
}
