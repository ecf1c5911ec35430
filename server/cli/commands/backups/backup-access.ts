import { accessSync, constants } from "node:fs";
import { AppError, errnoOf, messageOf } from "../../../base/lib/errors.ts";

/** @throws AppError if a path exists but this user may not read it, or may not change it if `toWrite` is set */
export function checkAccess(path: string, toWrite = false): void {
  try {
    accessSync(path, constants.R_OK | (toWrite ? constants.W_OK : 0));
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return;
    if (errnoOf(error) !== "EACCES")
      throw new AppError("environment", `cannot use ${path}: ${messageOf(error)}`, { cause: error });
    throw new AppError("forbidden", `permission denied on ${path}`, {
      hint: "run the command with sudo; backups contain private keys",
      cause: error,
    });
  }
}
