import { stdSerializers } from "pino";
import { AppError } from "../base/lib/errors.ts";

/** Returns the log field `err`. The validation errors of an AppError have the released name `faults` there. */
export function loggedError(error: Error): object {
  const fields = stdSerializers.err(error);
  if (!(error instanceof AppError)) return fields;
  return { ...fields, errors: undefined, aggregateErrors: undefined, faults: error.errors };
}
