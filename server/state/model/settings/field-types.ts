import { z } from "zod";
import { lengthError } from "../../../base/lib/limits.ts";

/** `longest` is the length that the pattern allows, if `expected` does not state it. */
export function words(pattern: RegExp, expected: string, longest = Infinity) {
  return z
    .string({ error: `expected ${expected}` })
    .regex(pattern, { error: ({ input }) => lengthError(input, longest) ?? `expected ${expected}` });
}

export function read(
  parse: (text: string) => unknown,
  expected: string,
  limitError?: (text: string) => string | undefined,
) {
  return z.string({ error: `expected ${expected}` }).refine((text) => parse(text) !== undefined, {
    error: ({ input }) => limitError?.(String(input)) ?? `${JSON.stringify(input)} is not ${expected}`,
  });
}

export function choice<const T extends readonly string[]>(values: T) {
  return z.enum(values, { error: `expected one of ${values.join(", ")}` });
}

export function whole(least: number, most: number, what: string) {
  const error = `expected ${what} from ${least} to ${most}`;
  return z.int(error).min(least, error).max(most, error);
}

/** Returns the schema of a map with fixed fields. `readSettings` reports unknown fields. */
export function thing<T extends z.ZodRawShape>(fields: T) {
  return z.strictObject(fields, {
    error: ({ code }) =>
      code === "invalid_type"
        ? `expected a map with keys such as ${Object.keys(fields).slice(0, 3).join(", ")}`
        : undefined,
  });
}

export const flag = z.boolean("expected true or false");
