import { statSync } from "node:fs";
import { errnoOf } from "../lib/errors.ts";

/** Returns a text that changes whenever the file is written, replaced, created or deleted. */
export function fileVersion(file: string): string {
  try {
    const { ino, size, ctimeNs } = statSync(file, { bigint: true });
    return `${ino}:${size}:${ctimeNs}`;
  } catch (error) {
    return errnoOf(error) ?? "unreadable";
  }
}
