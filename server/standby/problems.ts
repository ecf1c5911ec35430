import { AppError, formatError, messageOf } from "../base/lib/errors.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";

/** Returns an error, with its first validation error and its hint, as a problem that prevents a failover. */
export function blockingProblem(error: unknown, prefix = ""): PairProblem {
  const { errors: [first] = [], hint } = error instanceof AppError ? error : {};
  const detail = first === undefined ? "" : ` (${formatError(first)})`;
  return { message: prefix + messageOf(error) + detail, ...(hint !== undefined && { hint }), blocks: true };
}

export const sharingHint =
  "move the files to a file server and set sharedSource, or source under exports; or do without them: set sharedDirectory to none, or remove the export";

/** Returns the refusal of an invitation or a handover because of writable exports that the other head lacks. */
export function localExportsError(paths: readonly string[]): AppError {
  return new AppError(
    "conflict",
    `only this head has the files in ${paths.join(", ")}, so nodes would be without them while the other head is active`,
    { hint: `${sharingHint}; to accept that, add --allow-local-exports` },
  );
}
