import { escapeControls, escapeControlsInLines } from "../../../common/escape-controls.ts";
import {
  AppError,
  errnoOf,
  exitStatusOf,
  limitErrors,
  messageOf,
  toErrorDetail,
} from "../../base/lib/errors.ts";
import { clipped } from "../../base/lib/limits.ts";

/** Exit status after Ctrl-C: 128 and the signal's number, as shells have it. */
export const interruptedStatus = 130;

/** Formats an error for the terminal: the message, one line per validation error, then the hint. */
export function describeError(error: unknown): string {
  const lines = errorText(error).split("\n");
  return escapeControlsInLines(lines.map((line) => clipped(line)).join("\n"));
}

function errorText(error: unknown): string {
  if (!(error instanceof AppError)) return `provision: ${messageOf(error)}`;
  const errors = limitErrors(error.errors)
    .map(toErrorDetail)
    .map(({ place, message }) => {
      const [first = "", ...rest] = message.split("\n");
      // A range with a caret below it stands by itself.
      if (place === "range" && rest.length > 0)
        return [first, ...rest].map((line) => `    ${line}`).join("\n");
      return [`  ${escapeControls(place)}: ${first}`, ...rest.map((line) => `      ${line}`)].join("\n");
    });
  const hint = error.hint === undefined ? [] : [`try: ${error.hint}`];
  return [`provision: ${error.message}`, ...errors, ...hint].join("\n");
}

export function exitStatusOfError(error: unknown): number {
  return error instanceof AppError ? exitStatusOf[error.code] : 1;
}

/** Creates a usage error. `place` is the invalid option or argument, or empty. */
export function usageError(place: string, message: string, hint?: string): AppError {
  const options = hint === undefined ? {} : { hint };
  return new AppError("invalid", place === "" ? message : `${place}: ${message}`, options);
}

/** Explains a failed connection to the head's socket. Returns undefined if the cause is that no head is running. */
export function socketError(error: unknown, socket: string): AppError | undefined {
  switch (errnoOf(error)) {
    case "ENOENT":
    case "ECONNREFUSED": {
      return undefined;
    }
    case "EACCES":
    case "EPERM": {
      return new AppError(
        "forbidden",
        `permission denied on ${socket}: only root and members of the group "provision" can connect to the head`,
        {
          hint: `run the command with sudo, or join the group: sudo usermod -aG provision "$USER" (then log in again)`,
          cause: error,
        },
      );
    }
    default: {
      return new AppError("unavailable", `cannot reach the head at ${socket}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }
}
