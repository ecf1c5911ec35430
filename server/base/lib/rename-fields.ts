import { AppError } from "./errors.ts";

/**
 * Runs `action`. If it throws an AppError, the paths of its validation errors are replaced according to `names`, whose keys
 * are dotted field paths. An outer layer uses this to report a field under the name that its users know.
 */
export async function renameFields<T>(
  names: Readonly<Record<string, string>>,
  action: () => T | Promise<T>,
): Promise<T> {
  try {
    return await action();
  } catch (error) {
    if (!(error instanceof AppError) || error.faults.length === 0) throw error;
    const renamed = new Map(Object.entries(names));
    const faults = error.faults.map((fault) => {
      const name = renamed.get(fault.path.join("."));
      return name === undefined ? fault : { ...fault, path: [name] };
    });
    const { code, message, hint, reason } = error;
    throw new AppError(code, message, {
      faults,
      reason,
      cause: error,
      ...(hint === undefined ? {} : { hint }),
    });
  }
}
