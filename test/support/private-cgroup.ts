import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { execa, execaSync } from "execa";

export type PrivateCgroup = {
  path: string;
  /** Put in front of a command, these words run it in the group. */
  enter: readonly string[];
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
    remove: () => execa("find", [path, "-type", "d", "-delete"], { reject: false }),
  };
}
