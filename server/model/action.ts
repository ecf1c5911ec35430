import { AppError, type ErrorCode, messageOf } from "../lib/errors.ts";
import type { ActionReport } from "./requests.ts";

const refusals: ReadonlySet<ErrorCode> = new Set(["invalid", "not-found", "conflict", "forbidden"]);

/**
 * Runs an action and passes its outcome to `record`, which must not throw. `describe` returns undefined for a result that
 * changed nothing. If the action throws, `attempt` is recorded as failed, unless the error means that it was refused.
 */
export async function runRecorded<Result>(
  attempt: string,
  work: () => Result | Promise<Result>,
  describe: (result: Result) => ActionReport | undefined,
  record: (report: ActionReport) => Promise<unknown>,
): Promise<Result> {
  let result: Result;
  try {
    result = await work();
  } catch (error) {
    // Further lines can quote the output of a build, which viewers must not see.
    const [reason = ""] = messageOf(error).split("\n");
    if (!(error instanceof AppError && refusals.has(error.code)))
      await record({ summary: attempt, error: reason });
    throw error;
  }
  const report = describe(result);
  if (report !== undefined) await record(report);
  return result;
}
