import { readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { parseMountinfo } from "../../../common/mounts.ts";
import { orUndefined } from "../lib/errors.ts";

/** Returns the real paths of all mount points, in the order in which they were mounted. */
export function mountPoints(): string[] {
  return parseMountinfo(readFileSync("/proc/self/mountinfo", "utf8")).map(({ path }) => path);
}

/** Resolves the links in all parts of a path but the last, so that it can be compared with mount points. */
export function withRealParent(path: string): string {
  return join(orUndefined(() => realpathSync(dirname(path))) ?? dirname(path), basename(path));
}
