import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa, execaSync } from "execa";
import { until } from "./until.ts";

export type PrivateCgroup = {
  path: string;
  /** Put in front of a command, these words run it in the group. */
  enter: readonly string[];
  /** Kills the processes in the group and below it, and waits until they have ended. */
  kill: () => Promise<void>;
  remove: () => Promise<unknown>;
};

/**
 * Creates a cgroup for a test that runs mexecd in a PID namespace. mexecd removes the job groups beside its own whose owner it
 * cannot see, so in the common group it would kill the jobs of other tests.
 */
export function createPrivateCgroup(): PrivateCgroup {
  const findMounts = ["--types", "cgroup2", "--noheadings", "--output", "TARGET"];
  const [mount = ""] = execaSync("findmnt", findMounts, { lines: true }).stdout;
  const path = mkdtempSync(join(mount, "provision-test-"));
  return {
    path,
    enter: ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', path],
    async kill() {
      writeFileSync(join(path, "cgroup.kill"), "1");
      const isEmpty = (): boolean =>
        readFileSync(join(path, "cgroup.events"), "utf8").includes("populated 0");
      await until(`the end of all processes in ${path}`, isEmpty);
    },
    remove: () => execa("find", [path, "-type", "d", "-delete"], { reject: false }),
  };
}
