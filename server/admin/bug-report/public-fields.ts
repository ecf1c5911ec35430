// These lists name what a bug report may show. Every other text in the configuration and the database counts as a secret, so a new kind
// of secret is protected without a change here. If a report withholds something harmless, add its field.
import { configSchema } from "../../state/config/schema.ts";
import { hiddenText } from "../../state/model/settings/hidden.ts";
import { settingsSchema } from "../../state/model/settings/schema.ts";

const namesIn = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** The last key in the path of a value. A list's items have the key of the list. */
const publicFields = namesIn(`
  name hostname host domain cname target interface sharedNetwork wire listen url source sharedSource mountPoint
  nodes groups parents services trustedProxies members machineId machineKind serial uuid clientIds relayPort identifiers
  image tag schedule reference slurmVersion controller loader kernelArguments architecture format timezone locale
  imageStore stateDirectory socket sharedDirectory slurmDirectory loaderDirectory raspberryPiDirectory templates
  credentials credentialsFile keyring certificate check checkHost users extraUsers extraGroups loginGroups user by createdBy role state
  card pci ports pairs parent primary mode path model size disks spares chunk scrub on label type options rootDisk
  template link owner reload parameters reservedMemory tmp varTmp shm agentCpus address system applied verified
`);

/** The site chooses the keys of these maps, so a key proves nothing. */
const siteMaps = namesIn("variables options dhcpOptions registries");

/** Tables, columns and rows of `settings` that hold what nodes have reported or the head has done. They have no secret of the head. */
const publicRecords = namesIn(`
  boots boot_events discovered incidents actions node_ports node_groups node_states node_hardware node_storage node_addresses
  node_exchanges node_recovery node_initrds node_nics expected_hardware job_rules wipe_orders kysely_migration kysely_migration_lock
  history.user history.command history.summary history.lines settings.problem settings.rollout settings.rotation settings.writes
  settings.export-holders settings.slurm-holds settings.removed-machine settings.removed-reports job_records job_record_nodes
`);

/** Matches the keys whose values are secret whatever they look like. */
export const secretKey = /pass(?:w|phrase|$)|pwd|secret|token|community|key$/i;

/** Matches IP addresses with their ranges, prefixes and ports, and MAC addresses. */
const addresses =
  /^(?:\d{1,3}(?:\.\d{1,3}){3}(?:[/:]\d{1,5})?(?:[-, ]+|$))+$|^(?:[\da-f]{0,4}:){2,7}[\da-f]{0,4}(?:\/\d+)?$/i;

const choices = new Set([...choicesIn(configSchema), ...choicesIn(settingsSchema)]);

/** Returns true if a text may be shown. `path` has the keys that lead to it, without list indexes. */
export function isPublicValue(path: readonly string[], value: string): boolean {
  const key = (path.at(-1) ?? "").replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  if (secretKey.test(key)) return false;
  if (choices.has(value) || addresses.test(value)) return true;
  return publicFields.has(key) && !siteMaps.has(path.at(-2) ?? "");
}

export function isPublicRecord(...path: readonly string[]): boolean {
  return publicRecords.has(path.join("."));
}

/** Returns a copy of JSON data in which `replace` has been applied to each text. */
export function mapTexts(
  data: unknown,
  replace: (text: string, path: readonly string[]) => string,
  path: readonly string[] = [],
): unknown {
  if (typeof data === "string") return replace(data, path);
  if (Array.isArray(data)) return data.map((item) => mapTexts(item, replace, path));
  if (typeof data !== "object" || data === null) return data;
  return Object.fromEntries(
    Object.entries(data).map(([key, value]) => [key, mapTexts(value, replace, [...path, key])]),
  );
}

/** Returns a configuration or settings with only the public texts. */
export function onlyPublic(data: unknown): unknown {
  return mapTexts(data, (text, path) => (isPublicValue(path, text) ? text : hiddenText));
}

/** Returns the values of all enumerations in a schema. */
function choicesIn(part: unknown, seen = new Set<unknown>()): string[] {
  if (typeof part !== "object" || part === null || seen.has(part)) return [];
  seen.add(part);
  const definition = (part as { _zod?: { def: { type?: string; entries?: object } } })._zod?.def;
  if (definition?.type === "enum") return Object.values(definition.entries ?? {}).map(String);
  return Object.values(definition ?? part).flatMap((inner) => choicesIn(inner, seen));
}
