import { parsePath, pathText, shapeAt } from "../model/settings/path.ts";
import { readSettings } from "../model/settings/schema.ts";
import { readSettingText } from "../model/settings/text.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { Faults } from "./node-values.ts";

/** `value` undefined: no longer said. */
type Edit = { path: readonly string[]; value: unknown };
type Tree = { readonly [key: string]: unknown };

/**
 * Reads `--setting PATH=VALUE` and `--unset PATH`: what they make of the settings that were there before. Nodes that had the very same settings have the
 * very same again. Undefined: nothing is set.
 */
export function readSettingEdits(
  { settings: set = [], unset = [] }: { settings?: readonly string[]; unset?: readonly string[] },
  faults: Faults,
): (before: Settings | undefined) => Settings | undefined {
  const edits = [
    ...unset.flatMap((text) => readUnset(text, faults)),
    ...set.flatMap((text) => readSet(text, faults)),
  ];
  const made = new Map<Settings | undefined, Settings | undefined>();
  return (before) => {
    if (edits.length === 0) return before;
    if (!made.has(before)) made.set(before, edited(before, edits, faults));
    return made.get(before);
  };
}

function edited(before: Settings | undefined, edits: readonly Edit[], faults: Faults): Settings | undefined {
  let tree: Tree | undefined = before ?? {};
  for (const { path, value } of edits) tree = withValue(tree, path, value);
  const read = readSettings(tree ?? {});
  if ("settings" in read)
    return tree === undefined || Object.keys(tree).length === 0 ? undefined : read.settings;
  for (const { path, message } of read.faults) faults.add(`--setting ${pathText(path)}`, message);
  return before;
}

function readUnset(text: string, faults: Faults): Edit[] {
  const path = parsePath(text);
  if (path !== undefined) return [{ path, value: undefined }];
  faults.add("--unset", unknownText(text));
  return [];
}

function readSet(text: string, faults: Faults): Edit[] {
  const edits: (Edit & { isThing: boolean })[] = [];
  // A name may have the sign too: of the places that can be meant the first with a value for it is.
  for (let sign = text.indexOf("="); sign !== -1; sign = text.indexOf("=", sign + 1)) {
    const path = parsePath(text.slice(0, sign));
    const shape = path === undefined ? undefined : shapeAt(path);
    if (path === undefined || shape === undefined) continue;
    const written = text.slice(sign + 1);
    const isNull = written === "null" && path.length > 1 && shapeAt(path.slice(0, -1))?.kind === "named";
    const value = isNull ? null : readSettingText(written, shape);
    const isThing = shape.kind === "named" || shape.kind === "fields";
    edits.push({ path, value, isThing: isThing && typeof value === "string" });
  }
  const meant = edits.find(({ isThing }) => !isThing) ?? edits[0];
  if (meant !== undefined) return [meant];
  const message = text.includes("=")
    ? unknownText(text.split("=", 1)[0] ?? "")
    : `${JSON.stringify(text)} is not PATH=VALUE`;
  faults.add("--setting", message);
  return [];
}

function unknownText(path: string): string {
  return `${JSON.stringify(path)} is no setting (provision help settings)`;
}

/** The tree with a value at a place; what is empty without it goes too. */
function withValue(
  tree: Tree | undefined,
  [key = "", ...rest]: readonly string[],
  value: unknown,
): Tree | undefined {
  const inside = tree === undefined || !Object.hasOwn(tree, key) ? undefined : tree[key];
  const below = typeof inside === "object" && inside !== null ? (inside as Tree) : undefined;
  const next = rest.length === 0 ? value : withValue(below, rest, value);
  if (next !== undefined) return { ...tree, [key]: next };
  if (tree === undefined) return undefined;
  const others = Object.entries(tree).filter(([each]) => each !== key);
  return others.length === 0 ? undefined : Object.fromEntries(others);
}
