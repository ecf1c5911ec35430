/** Runs suites against a checkout in private namespaces. Needs root. */
import { execa } from "execa";
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { Json, SavedState, Step } from "../fixtures.ts";
import { scaled } from "../../support/general/time-limit.ts";

export type Job = {
  checkout: string;
  suites: Record<string, Step[]>;
  /** The archive of the stored state. */
  archive: string;
  /** Absent when recording: the setup suite then creates the archive. */
  state?: SavedState;
};

export type Outcome = {
  results: Record<string, Json[]>;
  state: SavedState;
  /** The routes that the head registered. Empty unless recording. */
  routes: string[];
};

/**
 * The driver gets its own network, process table, cgroup, host name and /run, so every run sees the same
 * paths and addresses, and no process or file outlives it.
 */
export async function runInSandbox(job: Job): Promise<Outcome> {
  const directory = await mkdtemp(join(tmpdir(), "provision-compat-"));
  const [jobFile, outcomeFile] = [join(directory, "job.json"), join(directory, "outcome.json")];
  const cgroup = join(await ownCgroup(), basename(directory));
  try {
    await mkdir(cgroup);
    await writeFile(jobFile, JSON.stringify(job));
    const namespaces = [
      "--net",
      "--cgroup",
      "--mount",
      "--uts",
      "--pid",
      "--fork",
      "--kill-child",
      "--mount-proc",
    ];
    const driver = [process.execPath, join(import.meta.dirname, "driver.ts"), jobFile, outcomeFile];
    // As process 1, the shell reaps the programs that outlive a head. Node would leave them as zombies.
    const init = ["sh", "-c", '"$@" & wait $!', "sh"];
    const enterCgroup = ["-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup];
    await execa("sh", [...enterCgroup, "unshare", ...namespaces, ...init, ...driver], {
      stdin: "ignore",
      timeout: scaled(1_500_000),
      killSignal: "SIGKILL",
      extendEnv: false,
      env: {
        PATH: `${process.env["PATH"]}:/usr/sbin:/sbin`,
        NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
        NODE_OPTIONS: "--disable-warning=ExperimentalWarning",
        PROVISION_TEST_TIME_FACTOR: process.env["PROVISION_TEST_TIME_FACTOR"],
      },
    });
    return JSON.parse(await readFile(outcomeFile, "utf8")) as Outcome;
  } finally {
    await rm(directory, { recursive: true, force: true });
    await execa({ reject: false })`find ${cgroup} -depth -type d -delete`;
  }
}

/** Returns the directory of this process's cgroup v2. */
async function ownCgroup(): Promise<string> {
  const mount = /^\S+ (\S+) cgroup2 /m.exec(await readFile("/proc/self/mounts", "utf8"))?.[1];
  const path = /^0::(.*)$/m.exec(await readFile("/proc/self/cgroup", "utf8"))?.[1];
  if (mount === undefined || path === undefined) throw new Error("the compatibility tests need cgroup v2");
  return join(mount, path);
}
