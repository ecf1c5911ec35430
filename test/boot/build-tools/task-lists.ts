import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { longTest } from "../../support/general/long-test.ts";
import type { ListReport } from "../../support/jobs/task-list.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const limit = timeLimit(1800);

/** Registers the tests of `mexec --list` over NFS. The lab must have n001, n002 and the user ada. */
export function testTaskLists({ lab, paths }: BootLab, waitForFreeSlots: () => Promise<void>): void {
  /** Creates a directory in ada's home with the file `list`. */
  async function createList(name: string, lines: readonly string[]) {
    const home = join(paths.home, "ada");
    const at = (file: string): string => join(home, name, file);
    mkdirSync(at("."));
    writeFileSync(at("list"), lines.join("\n"));
    await execa("chown", ["-R", `--reference=${home}`, at(".")]);
    const run = (node: string, script: string) =>
      lab("ssh", node, "--user", "ada", "--", `cd ${name} && ${script}`);
    const report = async (node: string, options: string, status: number): Promise<ListReport> => {
      const { stdout, stderr, exitCode } = await run(node, `mexec --list list --json ${options}`);
      assert.equal(exitCode, status, stderr);
      return JSON.parse(stdout) as ListReport;
    };
    await waitForFreeSlots();
    return { at, run, report, read: (file: string): string => readFileSync(at(file), "utf8").trim() };
  }

  longTest("a list over NFS continues on another node with the task that has failed", limit, async (t) => {
    const numbers = [1, 2, 3, 4, 5, 6];
    const { at, run, report, read } = await createList(
      "list-continued",
      numbers.map((n) => `echo run >>ran-${n}; ${n === 4 ? "cat input && " : ""}hostname`),
    );
    t.after(() => rmSync(at("."), { recursive: true }));
    assert.equal((await run("n001", "stat -f -c %T .")).stdout, "nfs");

    const first = await report("n001", "--nodes n002", 1);
    assert.deepEqual([first.done, first.failed, first.left], [5, 1, 0]);
    const logs = first.tasks.map(({ log = "" }) => read(log));
    assert.deepEqual(logs.toSpliced(3, 1), Array<string>(5).fill("n002"));
    assert.match(logs[3] ?? "", /input: No such file/);

    // n002 runs the task itself, and replaces a log that n001 has created.
    const second = await run("n002", "echo found >input && mexec --list list --nodes n002");
    assert.match(expectSuccess(second, ["the second run"]).stderr, /6 of 6 tasks done \(5 in earlier runs\)/);
    const log = first.tasks[3]?.log ?? "";
    assert.deepEqual([read(log), read(log.replace(/log$/, "old"))], ["found\nn002", logs[3]]);

    // n001 has cached the shorter journal.
    assert.equal((await report("n001", "", 0)).done, 6);
    assert.deepEqual(
      numbers.map((n) => read(`ran-${n}`).split("\n").length),
      [1, 1, 1, 2, 1, 1],
    );
  });

  longTest("a list over NFS is locked against other nodes until it is killed", limit, async (t) => {
    const { at, run, report } = await createList("list-locked", [
      "mkdir first || exit 0; touch started; sleep 800",
    ]);
    const kill = () => run("n001", "kill -KILL $(cat pid)");
    const first = run("n001", "echo $$ >pid && exec mexec --list list --nodes n002");
    t.after(async () => {
      if (!(await Promise.race([first, Promise.resolve(undefined)]))) await kill();
      await first;
      rmSync(at("."), { recursive: true });
    });
    await eventually("the task runs", 300, async () => existsSync(at("started")) || undefined);

    const second = await run("n002", "mexec --list list --fresh");
    assert.equal(second.exitCode, 255);
    assert.match(second.stderr, /this list is already running/);
    assert.equal((await report("n002", "--dry-run", 0)).left, 1);

    expectSuccess(await kill(), ["kill"]);
    await first;
    assert.equal((await report("n002", "--nodes n002", 0)).done, 1);
  });
}
