/** Reduces raw output to the values that belong to the interface. */
import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { isObject, type Json } from "../fixtures.ts";
import { readResponse, sendToSocket } from "./http.ts";
import type { Output } from "./programs.ts";

/** Returns the exit status, the JSON output and the location of each error. */
export function observeOutput(
  { exit, stdout, stderr }: Output,
  argv: readonly string[],
): Record<string, Json> {
  // The configuration that `init --dry-run` prints has a version too.
  const isClusterFile = /^version: \d+$/m.test(stdout) && !/^interface:/m.test(stdout);
  const json = argv.includes("--json") || isClusterFile ? parseOutput(stdout) : undefined;
  return {
    exit,
    ...(json === undefined ? {} : { json }),
    ...(exit === 0 ? {} : { places: errorPlaces(stderr) }),
    // For failure messages only; the recorder drops it.
    stderr,
  };
}

function parseOutput(stdout: string): Json | undefined {
  if (stdout.trim() === "") return undefined;
  if (!/^[[{]/.test(stdout)) return { yaml: parse(stdout) as Json };
  // A stream has one document per line.
  return JSON.parse(stdout.startsWith('{"') ? (stdout.split("\n")[0] ?? "") : stdout) as Json;
}

/** Errors are printed as `  PLACE: message`, `  FILE:LINE: PLACE: message` or `provision: --flag: message`. */
function errorPlaces(stderr: string): string[] {
  if (stderr.includes("Usage: ")) return [];
  const pattern = /^(?: {2}(\S+:\d+: \S+(?=: )|\S.*?)|provision: (--[\w-]+)): /gm;
  return [...stderr.matchAll(pattern)].map((match) => match[1] ?? match[2] ?? "").sort();
}

/** Lists that may gain entries, and the field that identifies an entry. */
const keyedLists: Record<string, string> = {
  parts: "name",
  files: "path",
  options: "name",
  "system changes": "name",
  "report files": "name",
};

/** Indexes extensible lists, sorts errors, and parses cluster files and node files. */
export function normalize(value: Json, key = ""): Json {
  if (Array.isArray(value)) {
    const items = value.map((item) => normalize(item));
    const field = (item: Json, name: string): string => (isObject(item) ? (item[name] as string) : "");
    const id = keyedLists[key];
    if (id !== undefined && items.length > 0 && items.every(isObject))
      return Object.fromEntries(items.map((item) => [field(item, id), item]));
    // The other checks of `doctor` depend on the machine.
    if (key === "checks") return items.filter((item) => field(item, "name") === "configuration");
    if (key === "faults") return items.sort((a, b) => (field(a, "place") < field(b, "place") ? -1 : 1));
    return items;
  }
  if (!isObject(value)) return value;
  if ("openapi" in value) return operationsOf(value);
  const entries = Object.entries(value).map(([name, item]): [string, Json] => {
    // An installation may gain files.
    if (name === "changes" && "root" in value) return ["system changes", normalize(item, "system changes")];
    if (name === "files" && "omitted" in value) return ["report files", normalize(item, "report files")];
    if (typeof item !== "string") return [name, normalize(item, name)];
    if (name === "text" && "path" in value) return ["content", fileContent(value["path"] as string, item)];
    if (name === "text" && /^version: \d+$/m.test(item)) return ["text as YAML", parse(item) as Json];
    if (name === "kernelArguments")
      return [name, Object.fromEntries(item.split(" ").map((word) => [word, true]))];
    return [name, item];
  });
  return Object.fromEntries(entries);
}

/** Reduces an OpenAPI document to the operation IDs, from which generated clients name their methods. */
function operationsOf(document: Record<string, Json>): Json {
  const paths = document["paths"] as Record<string, Record<string, { operationId: string }>>;
  return Object.fromEntries(
    Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, { operationId }]) => [`${method} ${path}`, operationId]),
    ),
  );
}

/** Only files that hold stored values, or that the programs of an older image read, are compared. */
function fileContent(path: string, text: string): Json {
  if (path.endsWith("etc/provision/updates.json")) return normalize(JSON.parse(text) as Json);
  if (/etc\/provision\/\w+\.json$/.test(path)) return JSON.parse(text) as Json;
  if (/\/(?:token|key|munge\.key|binary|motd|ssh_host_\w+_key)$/.test(path)) return text.split("\n");
  if (!/\/(?:hostname|machine-id|authorized_keys|(?:boot|logs)\.env|owners|network\/plan)$/.test(path))
    return "any";
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
}

const inventoryFields = [
  ["macs", "uuid", "clientIds", "relayPort", "ip", "groups"],
  ["image", "loader", "kernelArguments", "options", "settings"],
].flat();

export type Inventory = Map<string, Json>;

/** Returns every configured value of every node and group, by a path such as `nodes/n001/ip`. */
export async function readInventory(): Promise<Inventory> {
  const values: Inventory = new Map();
  const add = (path: string, value: Json | undefined): void => {
    if (isObject(value)) for (const [name, item] of Object.entries(value)) add(`${path}/${name}`, item);
    else if (value !== undefined && !isDeepStrictEqual(value, [])) values.set(path, value);
  };
  for (const kind of ["nodes", "groups"]) {
    const { json } = await readResponse(await sendToSocket("GET", `/api/v1/${kind}?all=true`));
    for (const entry of (json as { items: Record<string, Json>[] }).items) {
      const path = `${kind}/${entry["name"] as string}`;
      values.set(path, "exists");
      for (const field of inventoryFields) add(`${path}/${field}`, entry[field]);
    }
  }
  return values;
}

/** Returns the paths whose values differ, in order, with their new values. */
export function effectsOf(before: Inventory, after: Inventory): Json {
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((path) => !isDeepStrictEqual(before.get(path), after.get(path)))
    .sort()
    .map((path) => (after.has(path) ? [path, after.get(path) ?? null] : [path]));
}
