import { realpathSync, statSync } from "node:fs";
import { AppError, errnoOf, messageOf } from "../../base/lib/errors.ts";
import type { HeadExport } from "../model/mounts.ts";
import type { Explanation } from "../model/explanation.ts";

/** Returns why this machine cannot export a configured directory, and how to fix that. */
export function exportProblem({
  path,
  mountPoint,
}: Pick<HeadExport, "path" | "mountPoint">): Required<Explanation> | undefined {
  try {
    if (!statSync(path).isDirectory())
      return { message: `${path} is not a directory`, hint: `remove ${path} from exports` };
    const real = realpathSync(path);
    if (real === path) return undefined;
    return {
      message: `${path} is reached through a symbolic link`,
      hint: `export ${real} with mountPoint: ${mountPoint ?? "none"}`,
    };
  } catch (error) {
    return errnoOf(error) === "ENOENT"
      ? { message: `${path} does not exist`, hint: `create or mount ${path}` }
      : { message: `cannot read ${path}: ${messageOf(error)}`, hint: `check ${path}` };
  }
}

/** @throws AppError("invalid") if this machine cannot export one of the configured directories */
export function checkExportedDirectories({ exports }: { exports: readonly HeadExport[] }): void {
  const errors = exports.flatMap((each) => {
    const problem = each.source === undefined ? exportProblem(each) : undefined;
    return problem === undefined
      ? []
      : [{ path: ["exports"], message: `${problem.message}; ${problem.hint}` }];
  });
  if (errors.length > 0) throw new AppError("invalid", "some directories cannot be exported", { errors });
}
