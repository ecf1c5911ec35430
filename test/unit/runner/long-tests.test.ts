import assert from "node:assert/strict";
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { readSources } from "../../runner/inputs.ts";
import { lastPassesFile, readLastPasses, writeLastPass } from "../../runner/last-passes.ts";
import { findLongTests, sourceDigest } from "../../runner/long-tests.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { repository } from "./repository.ts";

const body = `import fs from "node:fs"; import { test } from "node:test";
  test("it", () => { if (fs.existsSync("dist/broken")) throw new Error("broken"); });`;

/** These files need no root, and their names give them the subjects `slurm` and `nfs`. */
const [slurm, nfs] = ["test/fuzz/slurm.full.test.ts", "test/fuzz/nfs-a.full.test.ts"];

async function checkout(t) {
  const cwd = temporaryDirectory(t);
  writeFiles(cwd, { [slurm]: body, [nfs]: body, "server/features/slurm/a.ts": "" });
  await repository(cwd);
  const main = join(import.meta.dirname, "../../runner/main.ts");
  const run = (words: string, env = {}) =>
    execa(process.execPath, [main, ...words.split(" ")], {
      cwd,
      reject: false,
      env: { NODE_TEST_CONTEXT: undefined, CI: undefined, UPDATE_GOLDEN: undefined, ...env },
    });
  return { cwd, run, recorded: () => [...readLastPasses(cwd).keys()] };
}

test("only a pass outside CI is recorded, and --outdated runs the rest", async (t) => {
  const { cwd, run, recorded } = await checkout(t);
  assert.equal((await run("--outdated", { CI: "true" })).exitCode, 0);
  assert.equal((await run("slurm", { UPDATE_GOLDEN: "1" })).exitCode, 0);
  writeFileSync(join(cwd, "dist/broken"), "");
  assert.equal((await run("slurm")).exitCode, 1);
  assert.ok(!existsSync(join(cwd, lastPassesFile)));

  rmSync(join(cwd, "dist/broken"));
  await run("slurm");
  assert.deepEqual(recorded(), [slurm]);
  assert.equal((await run("--outdated --list")).stdout, nfs);
  assert.match(
    (await run("--outdated")).stdout,
    /Long tests: 0 of 2 out of date[^]*\n1 passed, 0 failed, 0 skipped$/,
  );
  assert.deepEqual(recorded(), [nfs, slurm]);

  appendFileSync(join(cwd, "server/features/slurm/a.ts"), "\n");
  assert.equal((await run("--outdated --list")).stdout, slurm);
  assert.equal((await run("--outdated --subject nfs --list")).stdout, "");
});

test("CI runs the long tests that it lists, and names those that have never passed", async (t) => {
  const { cwd, run } = await checkout(t);
  writeLastPass(cwd, slurm, { digest: "0", seconds: 1 });
  const before = readFileSync(join(cwd, lastPassesFile), "utf8");
  assert.deepEqual((await run("--ci --list")).stdout.match(/.*full.*/g), [slurm]);
  const { stdout } = await run("--ci", { CI: "true" });
  assert.match(
    stdout,
    /\nok .*slurm\.full[^]*1 never passed.*\n +fuzz\/nfs-a\.full\n[^]*\n12 passed, 0 failed, 0 skipped$/,
  );
  assert.equal(readFileSync(join(cwd, lastPassesFile), "utf8"), before);
});

test("the digest covers the subject's source and the test with its parts and pages", async (t) => {
  const cwd = temporaryDirectory(t);
  const file = "test/boot/slurm.test.ts";
  const files = {
    [file]: 'import "./parts/one.ts"; import "../support/lab.ts"; check("slurm.md");',
    "test/boot/parts/one.ts": 'import "../../support/general/long-test.ts";',
    "docs/slurm.md": "",
    "server/features/slurm/a.ts": "",
    "server/features/slurm-like/a.ts": "",
    "test/support/lab.ts": "",
    "test/support/general/long-test.ts": "",
    "test/boot/short.test.ts": 'import "../support/lab.ts";',
    [lastPassesFile]: "",
  };
  writeFiles(cwd, files);
  await repository(cwd);
  const digest = () => sourceDigest(file, readSources(cwd), cwd);
  const inputs = Object.keys(files).filter((path) => {
    const before = digest();
    appendFileSync(join(cwd, path), "\n");
    return digest() !== before;
  });
  assert.deepEqual(inputs, Object.keys(files).slice(0, 4));
  assert.deepEqual(findLongTests([file, "test/boot/short.test.ts"], readSources(cwd), cwd), [
    { file, isOutdated: true },
  ]);
});

test("the record drops deleted tests, and a conflict in it is an error", async (t) => {
  const { cwd, run, recorded } = await checkout(t);
  writeLastPass(cwd, nfs, { digest: "0", seconds: 1 });
  rmSync(join(cwd, nfs));
  writeLastPass(cwd, slurm, { digest: "0", seconds: 1 });
  assert.deepEqual(recorded(), [slurm]);
  appendFileSync(join(cwd, lastPassesFile), "=======\n");
  const { exitCode, stderr } = await run("--outdated");
  assert.equal(exitCode, 2);
  assert.match(stderr, /last-passes\.txt:3: expected "FILE DIGEST SECONDS", found "======="/);
});
