import { type AppError, formatError } from "../../base/lib/errors.ts";
import { clipped } from "../../base/lib/limits.ts";

/** Returns an error for the partial `problem`. */
export function errorView({ message, errors, hint }: AppError): object {
  return { message: clipped(message), details: errors.map((error) => clipped(formatError(error))), hint };
}
