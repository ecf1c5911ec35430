import assert from "node:assert/strict";
import { existsSync, globSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { defaultFiles } from "../../runner/levels.ts";
import { parseOptions } from "../../runner/options.ts";
import { planRun } from "../../runner/plan.ts";
import { hasSubject, isWithin, sourcesOf, subjectNames } from "../../runner/subjects.ts";

const checkout = join(import.meta.dirname, "../../..");
const files = globSync("test/**/*.test.ts", { cwd: checkout }).toSorted();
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

test("CI runs every short file, and --full adds the long ones", () => {
  assert.deepEqual(filesOf("--ci"), without(/\.full\./));
  assert.deepEqual(longOnes("--ci"), []);
  assert.deepEqual(filesOf("--full"), files);
});

test("no file has a suffix that the runner does not know, which would put it in CI", () => {
  assert.deepEqual(without(/\/[^./]+(?:\.full)?\.test\.ts$/), []);
});

test("every campaign is a long test", () => {
  assert.deepEqual(
    filesOf("--ci").filter((file) => /^test\/(?!unit).*campaign/.test(file)),
    [],
  );
});

test("every file beyond the unit tests has a subject, and every subject has a file", () => {
  const tests = without(/^test\/unit\//);
  assert.deepEqual(filesOf("--subject", subjectNames.join(",")), tests);
  for (const subject of subjectNames)
    assert.ok(
      tests.some((file) => hasSubject(file, subject)),
      subject,
    );
});

test("the sources of the subjects exist, and include every folder of the product", () => {
  const sources = subjectNames.flatMap(sourcesOf);
  assert.deepEqual(
    sources.filter((path) => !existsSync(join(checkout, path))),
    [],
  );
  const folders = globSync(
    "{agent,bin,common,examples,images,packaging,scripts,server,templates,vagrant}/**/",
    {
      cwd: checkout,
    },
  );
  const isDivided = (folder: string) => sources.some((path) => isWithin(path, [folder]));
  assert.ok(folders.includes("server/netboot/nfs"));
  assert.deepEqual(
    folders.filter((folder) => !isWithin(folder, sources) && !isDivided(folder)),
    [],
  );
});

test("a subject runs only its own files, with their long scenarios, and a pattern narrows it", () => {
  const long = longOnes("--subject", "storage");
  assert.ok(long.includes("cabinet.full") && long.includes("disk-root.full") && !long.includes("rack"));
  assert.equal(filesOf("--subject", "storage").length, long.length);
  assert.deepEqual(longOnes("--subject", "storage", "cabinet"), ["cabinet.full", "whole-cabinet.full"]);
});

test("a pattern reaches the short files, and long ones only if it matches nothing else", () => {
  assert.deepEqual(filesOf("boot/**/busybox*"), ["test/boot/busybox.test.ts"]);
  assert.deepEqual(longOnes("whole-cabinet"), ["whole-cabinet.full"]);
  assert.deepEqual(longOnes("boot/build-tools"), ["build-tools.full"]);
});

test("with --full, a pattern reaches short and long tests", () => {
  assert.deepEqual(longOnes("--full", "boot/**/busybox*"), ["busybox", "busybox-node.full"]);
});

test("unknown subjects, conflicting levels and invalid factors are refused", () => {
  assert.throws(() => plan("--subject", "raid"), /unknown subject "raid"[^]*storage/);
  assert.throws(() => plan("--outdated", "--full"), /cannot be combined/);
  assert.throws(() => plan("--quick", "--subject", "slurm"), /cannot be combined/);
  for (const factor of ["0", "1,5", "slow", "1000"])
    assert.throws(() => parseOptions([], { PROVISION_TEST_TIME_FACTOR: factor }), /number from 1 to 100/);
});
