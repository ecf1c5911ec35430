import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { defaultFiles, releaseFiles } from "../../runner/levels.ts";
import { parseOptions } from "../../runner/options.ts";
import { planRun } from "../../runner/plan.ts";
import { hasSubject, subjectNames } from "../../runner/subjects.ts";

const files = globSync("test/**/*.test.ts", { cwd: join(import.meta.dirname, "../../..") }).toSorted();
const plan = (...args: string[]) => planRun(files, parseOptions(args, {})).jobs;
const namesOf = (jobs: readonly { name: string }[]) => jobs.map(({ name }) => name).toSorted();
const filesOf = (...args: string[]) => namesOf(plan(...args)).filter((name) => name.startsWith("test/"));
const longOnes = (...args: string[]) =>
  namesOf(plan(...args).filter(({ long }) => long)).map((name) => basename(name, ".test.ts"));
const without = (pattern: RegExp) => files.filter((file) => !pattern.test(file));

test("the default run adds its listed files and one image to the quick run", () => {
  const expected = [...namesOf(plan("--quick")), ...defaultFiles, "image/debian-13"];
  assert.deepEqual(namesOf(plan()), expected.toSorted());
});

test("CI runs every short file but the release's boots, --full adds the long ones, and only --soak runs the rest", () => {
  assert.deepEqual([...filesOf("--ci"), ...releaseFiles].toSorted(), without(/\.(?:full|soak)\./));
  assert.deepEqual(longOnes("--ci"), []);
  assert.deepEqual(filesOf("--full"), without(/\.soak\./));
  assert.deepEqual([...filesOf("--full"), ...filesOf("--soak")].toSorted(), files);
});

test("no file has a suffix that the runner does not know, which would put it in CI", () => {
  assert.deepEqual(without(/\/[^./]+(?:\.full|\.soak)?\.test\.ts$/), []);
});

test("--release adds its boots and the long tests of packages, upgrades, Vagrant and the tutorial to CI", () => {
  const subjects = filesOf("--ci", "--subject", "packages,upgrades,vagrant,tutorial");
  assert.deepEqual(filesOf("--release"), [...subjects, ...releaseFiles].toSorted());
  const long = longOnes("--release");
  for (const name of ["package.full", "pair-upgrade.full", "replay", "vagrant.full", "walk-through.full"])
    assert.ok(long.includes(name), name);
  for (const name of ["rack", "two-heads", "arm64.full", "mishaps.soak"])
    assert.ok(!long.includes(name), name);
});

test("every file beyond the unit tests has a subject, and every subject has a file", () => {
  const tests = without(/^test\/unit\/|\.soak\./);
  assert.deepEqual(filesOf("--subject", subjectNames.join(",")), tests);
  for (const subject of subjectNames)
    assert.ok(
      tests.some((file) => hasSubject(file, subject)),
      subject,
    );
});

test("a subject runs only its own files, with their long scenarios, and a pattern narrows it", () => {
  const long = longOnes("--subject", "storage");
  assert.ok(long.includes("cabinet") && long.includes("disk-root.full") && !long.includes("rack"));
  assert.equal(filesOf("--subject", "storage").length, long.length);
  assert.deepEqual(longOnes("--subject", "storage", "cabinet"), ["cabinet"]);
});

test("a pattern reaches CI's files, and longer ones only if it matches nothing else", () => {
  assert.deepEqual(filesOf("boot/**/*cabinet*"), ["test/boot/one-core/cabinet.test.ts"]);
  assert.deepEqual(longOnes("whole-cabinet"), ["whole-cabinet.soak"]);
  assert.deepEqual(longOnes("boot/build-tools"), ["build-tools.full"]);
});

test("with --release, a pattern reaches every level", () => {
  assert.deepEqual(longOnes("--release", "cabinet"), [
    "manual-cabinet.full",
    "cabinet",
    "whole-cabinet.soak",
  ]);
});

test("unknown subjects, conflicting levels and invalid factors are refused", () => {
  assert.throws(() => plan("--subject", "raid"), /unknown subject "raid"[^]*storage/);
  assert.throws(() => plan("--soak", "--full"), /cannot be combined/);
  assert.throws(() => plan("--quick", "--subject", "slurm"), /cannot be combined/);
  for (const factor of ["0", "1,5", "slow", "1000"])
    assert.throws(() => parseOptions([], { PROVISION_TEST_TIME_FACTOR: factor }), /number from 1 to 100/);
});
