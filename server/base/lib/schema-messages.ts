import type { z } from "zod";

const typeNames: Readonly<Record<string, string>> = {
  string: "text",
  number: "a number",
  int: "a whole number",
  boolean: "true or false",
  array: "a list",
  tuple: "a list",
  object: "a map of keys and values",
  record: "a map of keys and values",
};

/** Options of `safeParse` that replace zod's own messages. A message that the schema defines takes precedence. */
export const plainMessages: z.core.ParseContext<z.core.$ZodIssue> = { error: messageOfIssue };

/** Returns a schema that also rejects the values for which `errorOf` returns a message. */
export function checkedBy<T extends z.ZodType>(
  type: T,
  errorOf: (value: z.output<T>) => string | undefined,
): T {
  return type.superRefine((value, context) => {
    const message = errorOf(value);
    if (message !== undefined) context.addIssue({ code: "custom", message });
  });
}

/** Describes an issue without quoting the value, which may be secret. */
function messageOfIssue(issue: z.core.$ZodRawIssue): string {
  if (issue.input === undefined) return "is missing";
  switch (issue.code) {
    case "invalid_type": {
      const expected = `expected ${typeNames[issue.expected] ?? issue.expected}`;
      return issue.input === null ? `has no value; ${expected}` : expected;
    }
    case "invalid_value": {
      return `expected ${issue.values.length > 1 ? "one of " : ""}${issue.values.map(String).join(", ")}`;
    }
    case "too_small": {
      return boundMessage(issue.inclusive === false ? "more than" : "at least", issue.minimum, issue.origin);
    }
    case "too_big": {
      return boundMessage(issue.inclusive === false ? "less than" : "at most", issue.maximum, issue.origin);
    }
    case "invalid_key":
    case "invalid_element": {
      return issue.issues[0]?.message ?? "is not a valid key";
    }
    case "unrecognized_keys": {
      return `unknown key: ${issue.keys.join(", ")}`;
    }
    case "invalid_union":
    case "invalid_format":
    case "not_multiple_of":
    case "custom": {
      return "is not a valid value for this key";
    }
  }
}

function boundMessage(relation: string, bound: number | bigint, origin: string): string {
  const unit = origin === "array" ? "item" : origin === "string" ? "character" : undefined;
  return unit === undefined
    ? `must be ${relation} ${bound}`
    : `must have ${relation} ${bound} ${unit}${bound === 1 ? "" : "s"}`;
}
