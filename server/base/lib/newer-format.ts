import { AppError } from "./errors.ts";

/** Returns the error for stored data in a format that only a later release reads. `format` names what was found. */
export function newerFormatError(subject: string, format: string): AppError {
  return new AppError(
    "environment",
    `${subject} was written by a newer Provision (${format}); it was not changed`,
    {
      hint: "upgrade Provision",
    },
  );
}
