import { AppError, formatError, messageOf } from "../base/lib/errors.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";

/** Returns an error, with its first validation error and its hint, as a problem that prevents a failover. */
export function blockingProblem(error: unknown, prefix = ""): PairProblem {
  const { errors: [first] = [], hint } = error instanceof AppError ? error : {};
  const detail = first === undefined ? "" : ` (${formatError(first)})`;
  return { message: prefix + messageOf(error) + detail, ...(hint !== undefined && { hint }), blocks: true };
}
