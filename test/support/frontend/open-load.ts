import { join } from "node:path";
import { execa } from "execa";
import type { LoadResult, OpenLoad } from "./open-load-driver.ts";

/** Starts HTTP load behind `prefix`, which enters a namespace. `finish` ends a load without a fixed number of requests. */
export function startLoad(
  prefix: readonly string[],
  load: OpenLoad,
): { result: Promise<LoadResult>; finish: () => Promise<LoadResult> } {
  const [file = "", ...args] = prefix;
  const driver = join(import.meta.dirname, "open-load-driver.ts");
  const child = execa(file, [...args, process.execPath, driver, JSON.stringify(load)], { stdin: "pipe" });
  const result = child.then(({ stdout }) => JSON.parse(stdout) as LoadResult);
  // A test that fails before it calls `finish` leaves the load to be killed with its namespace.
  result.catch(() => undefined);
  return {
    result,
    finish: () => {
      child.stdin.end();
      return result;
    },
  };
}
