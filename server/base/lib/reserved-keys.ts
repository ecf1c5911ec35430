import type { FieldPath, ValidationError } from "./errors.ts";

/** Returns an error for each key `__proto__` in parsed input. zod would drop such a key without reporting it. */
export function protoKeyErrors(value: unknown): ValidationError[] {
  return reservedKeyErrors(value, (key) => key === "__proto__");
}

/** Returns an error for each key, such as `constructor`, that every JavaScript object seems to have. */
export function inheritedKeyErrors(value: unknown): ValidationError[] {
  return reservedKeyErrors(value, (key) => key in Object.prototype);
}

function reservedKeyErrors(root: unknown, isReserved: (key: string) => boolean): ValidationError[] {
  const errors: ValidationError[] = [];
  const visit = (value: unknown, path: FieldPath): void => {
    if (typeof value !== "object" || value === null || path.length > deepestKey) return;
    for (const [key, inside] of Object.entries(value)) {
      if (isReserved(key)) errors.push({ path: [...path, key], message: `the name ${key} is reserved` });
      else if (typeof inside === "object") visit(inside, [...path, key]);
    }
  };
  visit(root, []);
  return errors;
}

/** No schema has a map below this depth, so deeper input is invalid anyway. */
const deepestKey = 8;
