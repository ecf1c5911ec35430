import { type AppError, formatError } from "../../base/lib/errors.ts";
import { clipped } from "../../base/lib/limits.ts";

/** Returns an error for the partial `problem`. */
export function errorView({ message, faults, hint }: AppError): object {
  return { message: clipped(message), details: faults.map((fault) => clipped(formatError(fault))), hint };
}
