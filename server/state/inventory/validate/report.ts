import {
  AppError,
  type FieldPath,
  limitErrors,
  type Reason,
  type ValidationError,
} from "../../../base/lib/errors.ts";
import { similarityKey } from "../../model/inventory-errors.ts";

/** Records a validation error. */
export type Report = (path: FieldPath, message: string, reason?: Reason) => void;

/** Collects validation errors, each once, so that all of them are reported together. */
export class ErrorList {
  readonly #errors = new Map<string, ValidationError>();

  readonly report: Report = (path, message, reason) => {
    this.#errors.set(JSON.stringify([path, message]), {
      path,
      message,
      ...(reason === undefined ? {} : { reason }),
    });
  };

  list(): ValidationError[] {
    return [...this.#errors.values()];
  }

  /** @throws AppError("invalid") with this message if any error was reported */
  throwIfAny(message: string): void {
    if (this.#errors.size > 0)
      throw new AppError("invalid", message, {
        errors: limitErrors(this.list(), similarityKey),
        reason: { code: "invalid-values" },
      });
  }
}

const editedLists: ReadonlyMap<string, string> = new Map([
  ["addGroups", "groups"],
  ["addKernelArguments", "kernelArguments"],
]);

/** Joins the errors of a request and of its change, each once. An invalid value that the request gives to all its nodes is not repeated for each. */
export function withRequestErrors(
  ofRequest: readonly ValidationError[],
  ofChange: readonly ValidationError[],
): ValidationError[] {
  const reported = new Set(ofRequest.map(({ path: [field = ""] }) => editedLists.get(field) ?? field));
  const shared = new Set(["image", "kernelArguments", "groups"]).intersection(reported);
  const all = [...ofRequest, ...ofChange.filter(({ path }) => !shared.has(path[2] ?? ""))];
  return [...new Map(all.map((error) => [JSON.stringify([error.path, error.message]), error])).values()];
}

/** Returns a `Report` for the fields below `prefix`. */
export function below(report: Report, prefix: FieldPath): Report {
  return (path, message, reason) => report([...prefix, ...path], message, reason);
}

/** Entries of a section that may be absent. */
export function entriesOf<T>(section: Readonly<Record<string, T>> | undefined): [string, T][] {
  return Object.entries(section ?? {});
}

/** The values that come more than once, each once. */
export function repeated(values: readonly string[]): Set<string> {
  return new Set(values.filter((value, index) => values.indexOf(value) !== index));
}

/** Returns the entry with this name. Unlike `section[name]`, it finds nothing for a name such as `constructor`. */
export function entryOf<T>(section: Readonly<Record<string, T>> | undefined, name: string): T | undefined {
  return section !== undefined && Object.hasOwn(section, name) ? section[name] : undefined;
}
