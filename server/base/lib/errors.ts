import { limits } from "./limits.ts";

export { errnoOf, messageOf, orUndefined } from "../../../common/errors.ts";

/** The category of an error. The tables below map each code to an HTTP status and an exit status. */
export type ErrorCode =
  | "invalid" // a value from outside is wrong; `errors` lists each
  | "not-found"
  | "conflict" // the request is well formed but clashes with what is there
  | "unauthenticated"
  | "forbidden"
  | "rate-limited"
  | "unavailable" // not now: busy, locked, still starting
  | "environment" // the machine lacks something: a capability, a program, a free port
  | "internal";

/** Keys that lead to a field: `["settings", "bonds", "bond0", "mode"]`. List indexes are strings. */
export type FieldPath = readonly string[];

/** Identifies an error for programs, which must not match on its message. The other fields are the values in the message. */
export type Reason = { readonly code: string; readonly [value: string]: string };

/** One invalid value in a request, a file or the inventory. */
export type ValidationError = {
  /** The field, or the name of the checked object when it has no fields. Empty for the input as a whole. */
  path: FieldPath;
  message: string;
  /** The file and position that the value was read from: `provision.yaml:12`. */
  source?: string;
  reason?: Reason;
};

/** A validation error in API responses and in `--json` output. */
export type ErrorDetail = { place: string; message: string };

/** Returns the location of an error as text: `provision.yaml:12: nfs.backend`. */
export function errorLocation({ source, path }: ValidationError): string {
  const field = path.join(".");
  if (source === undefined) return field;
  return field === "" ? source : `${source}: ${field}`;
}

/** Formats an error as `location: message`. */
export function formatError(error: ValidationError): string {
  return `${errorLocation(error)}: ${error.message}`;
}

export function toErrorDetail(error: ValidationError): ErrorDetail {
  return { place: errorLocation(error), message: error.message };
}

/**
 * Returns the first `limits.errors` errors and a count of the rest. Errors with the same `keyOf` count as one. A list that
 * has been limited before is returned as it is.
 */
export function limitErrors(
  errors: readonly ValidationError[],
  keyOf: (error: ValidationError) => unknown = (error) => error,
): readonly ValidationError[] {
  if (errors.length <= limits.errors + 1) return errors;
  const keys = new Set<unknown>();
  const kept = errors.filter((error) => {
    const key = keyOf(error);
    if (keys.size < limits.errors) keys.add(key);
    return keys.has(key);
  });
  const hidden = errors.length - kept.length;
  if (hidden === 0) return errors;
  return [
    ...kept,
    { path: ["…"], message: `and ${hidden} more (at most ${limits.errors} errors are listed)` },
  ];
}

/** An expected error, with a message for the user. Any other uncaught error is a bug. */
export class AppError extends Error {
  readonly code: ErrorCode;
  /** All validation errors that were found. */
  readonly errors: readonly ValidationError[];
  /** A suggested fix: a sentence or a command line. */
  readonly hint: string | undefined;
  /** Set if a caller needs to distinguish this error from others with the same `code`. */
  readonly reason: Reason | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    options: {
      errors?: readonly ValidationError[];
      hint?: string | undefined;
      reason?: Reason | undefined;
      cause?: unknown;
    } = {},
  ) {
    super(message, { cause: options.cause });
    this.name = "AppError";
    this.code = code;
    this.errors = options.errors ?? [];
    this.hint = options.hint;
    this.reason = options.reason;
  }
}

/** HTTP status of each code (RFC 9110). */
export const httpStatusOf: Readonly<Record<ErrorCode, number>> = {
  invalid: 400,
  "not-found": 404,
  conflict: 409,
  unauthenticated: 401,
  forbidden: 403,
  "rate-limited": 429,
  unavailable: 503,
  environment: 500,
  internal: 500,
};

/** Exit status of each code: 2 for invalid input, otherwise 1. */
export const exitStatusOf: Readonly<Record<ErrorCode, number>> = {
  invalid: 2,
  "not-found": 1,
  conflict: 1,
  unauthenticated: 1,
  forbidden: 1,
  "rate-limited": 1,
  unavailable: 1,
  environment: 1,
  internal: 1,
};

export type DecodeCode = "truncated" | "bad-value" | "unsupported" | "too-long";

/** The only error a packet decoder throws. */
export class DecodeError extends Error {
  readonly code: DecodeCode;
  /** Byte offset in the packet at which decoding stopped. */
  readonly offset: number;

  constructor(code: DecodeCode, offset: number, message: string) {
    super(`${message} (at byte ${offset})`);
    this.name = "DecodeError";
    this.code = code;
    this.offset = offset;
  }
}

/** Returns the result of `read`, or undefined if it throws a DecodeError. */
export function unlessMalformed<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
