import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { bash, nodes, read, work } from "../support/jobs/mpmake-pair.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const isAtHome = "readlink /proc/self/ns/net | cmp -s - home";

/** Waits until this many files have content. The loop starts no program, because a line that only waits for others lends its CPU. */
const busyUntil = (count: number, pattern: string): string =>
  `until n=0; for f in ${pattern}; do test ! -s $f || n=$((n + 1)); done; test $n = ${count}; do :; done`;

/** Runs `./model NUMBER` for each target, and returns the error output and the numbers that have run on the node. */
async function sweep(count: number, model: string, { command = "mpmake", redirection = "" } = {}) {
  const targets = Array.from({ length: count }, (_, at) => `${at + 1}.out`);
  writeFileSync(
    join(work, "Makefile"),
    `all: ${targets.join(" ")}\n%.out:\n\t@./model $* >$@ ${redirection}\n`,
  );
  writeFileSync(join(work, "model"), `#!/bin/sh\n${model}\nreadlink /proc/self/ns/net\n`, { mode: 0o755 });
  const { exitCode, stderr } = await bash(`readlink /proc/self/ns/net >home; ${command}`);
  assert.equal(exitCode, 0, stderr);
  const remote = targets.filter((name) => read(name) !== read("home")).map((name) => parseInt(name, 10));
  return { stderr, remote };
}

describe("a build that starts badly", timeLimit(300), () => {
  it("uses the nodes once its program has created a cache", async () => {
    const model = "test -e cache || { sleep 0.4; seq 9 >cache; }; sleep 0.3";
    const { remote, stderr } = await sweep(24, model, { command: "mpmake --summary" });
    assert.ok(remote.length >= 8, stderr);
  });

  it("sends the lines that have already returned for that cache again", async () => {
    // The line at home keeps its CPU until the three others have had time to return.
    const model = `test -e cache || if ${isAtHome}; then
        ${busyUntil(3, "tried.*")}; timeout 2 sh -c 'while :; do :; done'; seq 9 >cache
      else echo >tried.$1; seq 9 >cache; fi; sleep 0.3`;
    const { remote, stderr } = await sweep(4, model, {
      command: "MPMAKE_IGNORE='*/tried.*' mpmake --summary",
    });
    assert.ok(remote.length >= 1, stderr);
  });

  it("keeps at home only the lines that use a file which differs", async () => {
    const model = "test $1 -gt 6 || cat $L/data >/dev/null; sleep 0.3";
    const { remote, stderr } = await sweep(36, model, { command: "mpmake --summary" });
    assert.ok(remote.length >= 8 && remote.every((number) => number > 6), stderr);
  });

  it("sends refused lines to a node as soon as it accepts jobs again", async () => {
    // The line at home stays busy until the others have ended, so only the node can run them.
    const model = `! ${isAtHome} || ${busyUntil(2, "*.out")}`;
    nodes.change(2, { guests: false });
    await bash("while timeout 2 mexec --nodes n002 true; do sleep 0.1; done");
    const swept = sweep(3, model, { command: "(sleep 5; touch refused) & timeout 40 mpmake --summary" });
    await bash("until test -e refused; do sleep 0.1; done");
    nodes.change(2, { guests: true });
    assert.equal((await swept).remote.length, 2);
  });
});

describe("a build that cannot use the nodes", timeLimit(300), () => {
  it("says so once, with the remedy", async () => {
    const { stderr } = await sweep(12, "sleep 1.5", { redirection: "2>$@.log" });
    assert.match(
      stderr,
      /^mpmake: warning: recipes have waited for this machine while nodes were free \(.*\.out\.log\); .*MPMAKE_REMOTE$/,
    );
    const command = "rm *.log; MPMAKE_REMOTE='*.out' mpmake -B";
    const remedied = await sweep(12, "sleep 0.1", { command, redirection: "2>$@.log" });
    assert.deepEqual([remedied.stderr, remedied.remote.length], ["", 12]);
    assert.equal(readdirSync(work).filter((name) => name.endsWith(".log")).length, 12);
  });
});
