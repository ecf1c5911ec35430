import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { ResultPromise } from "execa";
import { until } from "../general/until.ts";

/** Starts a shell script on the head, with pipes for its standard streams. Its result never rejects. */
export type HeadShell = (script: string) => ResultPromise;

export type WaitingWork = {
  /** Sends a line to the job, and waits for its reply. */
  exchange: (line: string) => Promise<void>;
  /** Lets all work end, and checks that each recipe and task has run once and on the node. */
  finish: () => Promise<void>;
};

const tasks = ["t1", "t2", "t3", "t4", "t5", "t6"];

/**
 * Starts a job, a build and a list of tasks on the head, and returns when each waits on n001. `shared` has the same path everywhere, and
 * `native` is the directory of the node's programs, unless it has booted an image.
 */
export async function startWaitingWork(
  t: TestContext,
  shell: HeadShell,
  shared: string,
  native?: string,
): Promise<WaitingWork> {
  const directory = mkdtempSync(join(shared, "work-"));
  // NFS maps root to another user.
  chmodSync(directory, 0o777);
  const path = (name: string): string => join(directory, name);
  const record = (name: string): string => `(readlink /proc/self/ns/net; uname -n) | xargs >>${name}.runs`;
  const start = (script: string): ResultPromise => shell(`cd ${directory} && ${script}`);
  assert.equal((await start(record("home"))).exitCode, 0);
  writeFileSync(
    path("Makefile"),
    `second: first\n\t@${record("second")}; cp first second; echo built\n` +
      `first:\n\t@${record("first")}; sh ./wait.sh; echo made >first\n`,
  );
  writeFileSync(path("wait.sh"), "until [ -e go ]; do sleep 0.2; done\n");
  writeFileSync(path("tasks"), tasks.map((name) => `${record(name)}; sh ./wait.sh\n`).join(""));

  const early: string[] = [];
  let errors = "";
  const untilWhileRunning = (what: string, holds: () => boolean): Promise<void> =>
    until(what, () => {
      assert.deepEqual(early, []);
      return holds();
    }).catch((cause: unknown) => assert.fail(`${String(cause)}\n${errors}`));
  const startOnNode = async (script: string, firstStep: string): Promise<{ child: ResultPromise }> => {
    const child = start(script);
    t.after(() => child.kill("SIGKILL"));
    child.stderr?.on("data", (chunk: Buffer) => (errors += chunk.toString()));
    void child.then(({ exitCode }) => early.push(`${script}: status ${exitCode}`));
    await untilWhileRunning(`the start of ${firstStep}`, () => existsSync(path(`${firstStep}.runs`)));
    return { child };
  };

  const nodeShell = native === undefined ? "" : `MPMAKE_NODE_SHELL=${native}/mpmake/sh`;
  // The build starts first, because its recipes reserve the most memory. Without MPMAKE_REMOTE, a recipe that appends to a file runs on the head.
  const mpmake = `MPMAKE_REMOTE='first second' ${nodeShell} exec mpmake --force-remote --summary`;
  const { child: build } = await startOnNode(`${mpmake} </dev/null`, "first");
  const mexec = "exec mexec --nodes n001 --memory 8M";
  const echo = `${record("job")}; while read -r line; do echo "got $line"; done`;
  const { child: job } = await startOnNode(`${mexec} sh -c '${echo}'`, "job");
  const { child: list } = await startOnNode(`${mexec} --list tasks </dev/null`, "t1");
  let output = "";
  job.stdout?.on("data", (chunk: Buffer) => (output += chunk.toString()));

  let expected = "";
  return {
    exchange: async (line) => {
      job.stdin?.write(`${line}\n`);
      expected += `got ${line}\n`;
      await untilWhileRunning(`the job's reply to "${line}"`, () => output === expected);
    },
    finish: async () => {
      assert.deepEqual(early, []);
      writeFileSync(path("go"), "");
      job.stdin?.end();
      const results = await Promise.all([job, build, list]);
      for (const { exitCode, stderr } of results) assert.equal(exitCode, 0, String(stderr));
      assert.deepEqual([output, results[1].stdout], [expected, "built"]);
      assert.equal(readFileSync(path("second"), "utf8"), "made\n");
      const runsOf = (name: string): string => readFileSync(path(`${name}.runs`), "utf8");
      assert.match(runsOf("job"), /^net:.+\n$/);
      assert.notEqual(runsOf("job"), runsOf("home"));
      for (const name of ["first", "second", ...tasks])
        assert.equal(
          runsOf(name),
          runsOf("job"),
          `${name} ran once, and on the node\n${String(results[1].stderr)}`,
        );
    },
  };
}
