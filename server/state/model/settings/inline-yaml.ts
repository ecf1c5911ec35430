import { z } from "zod";
import { parseJson } from "../../../../common/parse-json.ts";
import { parsePlacedYaml } from "../../../base/lib/placed-yaml.ts";
import { unwrap } from "../../../base/lib/yaml-by-schema.ts";
import { settingsSchema } from "./schema.ts";
import { partOf, type Shape } from "./shape.ts";
import { readSettingText } from "./text.ts";

// YAML would take the braces of a placeholder for a map. Two noncharacters of Unicode stand in for them while it parses.
const placeholder = /\{(ip[1-4]|name)\}/g;
const maskedPlaceholder = /\uFDD0(ip[1-4]|name)\uFDD1/g;

/**
 * Parses the value of the setting at a path: in the notations of `readSettingText`, or else as YAML in braces or brackets. The
 * notations come first, so that a file's content or a variable is never taken for YAML.
 */
export function readSettingValue(
  text: string,
  path: readonly string[],
  shape: Shape,
): { value: unknown } | { error: string } {
  const value = readSettingText(text, shape);
  const masked = text.replaceAll(placeholder, "\uFDD0$1\uFDD1");
  if (!/^\s*[[{]/.test(masked) || scalarKinds.has(shape.kind) || parseJson(text) !== undefined)
    return { value };
  const schema = schemaAt(path);
  if (z.safeParse(schema, value).success) return { value };
  const yaml = parsePlacedYaml(`{value: ${masked}}`, "", { schema: z.object({ value: schema }) });
  const [error] = [...yaml.errors, ...yaml.unclear];
  if (error !== undefined) return { error: error.message };
  const { value: parsed, ...rest } = yaml.value as { value: unknown };
  if (Object.keys(rest).length > 0) return { error: "there is text after the closing brace or bracket" };
  return { value: withNotations(unmasked(parsed), shape) };
}

const scalarKinds: ReadonlySet<Shape["kind"]> = new Set(["text", "number", "flag", "content", "variable"]);

function schemaAt(path: readonly string[]): z.core.$ZodType {
  return path.reduce<z.core.$ZodType>((outer, key) => {
    const { schema } = unwrap(outer);
    if (schema instanceof z.ZodRecord) return schema.valueType;
    return (schema as z.ZodObject).shape[key] as z.core.$ZodType;
  }, settingsSchema);
}

function unmasked(value: unknown): unknown {
  if (typeof value === "string") return value.replaceAll(maskedPlaceholder, "{$1}");
  if (Array.isArray(value)) return value.map(unmasked);
  if (!isMap(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [unmasked(key), unmasked(part)]));
}

/** Reads the command line's notations inside YAML too, as in `{on: array:data}` and `{pairs: lan0+lan1}`. */
function withNotations(value: unknown, shape: Shape | undefined): unknown {
  if (shape === undefined) return value;
  if (shape.kind === "carrier" && typeof value === "string") return readSettingText(value, shape);
  if ((shape.kind === "routes" || shape.kind === "pairs") && Array.isArray(value)) {
    return value.flatMap((item: unknown) => {
      // The schema has turned a pair that was written as text into a list of one item.
      const text: unknown = Array.isArray(item) && item.length === 1 ? item[0] : item;
      return typeof text === "string" ? readSettingText(text, shape) : [item];
    });
  }
  if (!isMap(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, withNotations(part, partOf(shape, key))]),
  );
}

function isMap(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
