import { orUndefined } from "./errors.ts";

/** Returns the value of a JSON text, or undefined if the text is not valid JSON. */
export function parseJson(text: string): unknown {
  return orUndefined((): unknown => JSON.parse(text));
}
