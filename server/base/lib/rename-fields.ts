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
    if (!(error instanceof AppError) || error.errors.length === 0) throw error;
    const renamed = new Map(Object.entries(names));
    const errors = error.errors.map((each) => {
      const name = renamed.get(each.path.join("."));
      return name === undefined ? each : { ...each, path: [name] };
    });
    const { code, message, hint, reason } = error;
    throw new AppError(code, message, {
      errors,
      reason,
      cause: error,
      ...(hint === undefined ? {} : { hint }),
    });
  }
}
