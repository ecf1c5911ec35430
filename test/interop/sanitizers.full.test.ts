import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { compileNativeProgram } from "../../server/nodes/overlay/files/native-program.ts";
import { hostArchitecture } from "../../server/state/model/image-architecture.ts";
import { cachedNativeProgram } from "../support/jobs/cached-compiler.ts";

// These tests run the tests of the native commands again, against a build with AddressSanitizer and UndefinedBehaviorSanitizer.

const checkout = join(import.meta.dirname, "../..");
const files = [
  "cluster-faults.test.ts",
  "cluster.test.ts",
  "jobs-architectures.test.ts",
  "jobs-behind.test.ts",
  "jobs-list-shell.test.ts",
  "jobs-list-stale.test.ts",
  "jobs-list.test.ts",
  "jobs-locales.test.ts",
  "jobs-mexec.test.ts",
  "jobs-mexecd.test.ts",
  "jobs-native.test.ts",
  "jobs-nodes.test.ts",
  "jobs-old-kernel.test.ts",
  "jobs-pid-reuse.test.ts",
  "jobs-slots.test.ts",
  "jobs-ties.test.ts",
  "migration.test.ts",
  "mpcc.test.ts",
  "mpmake-nodes.test.ts",
  "mpmake-same-result.test.ts",
  "mpmake.test.ts",
  "owner-access.test.ts",
];

/** This test relies on a statically linked program. */
const excluded = "starts no shell for a line that only sets traps";

const directory = mkdtempSync(join(tmpdir(), "provision-sanitizers-"));
const [program, reports] = [join(directory, "mexec"), join(directory, "reports")];

/**
 * AddressSanitizer needs a dynamically linked program. Its runtimes are static, because GCC's shared ones ignore the `log_path` of
 * UndefinedBehaviorSanitizer, and refuse to start after a preloaded library.
 */
const options = [
  ..."-std=c11 -O1 -g -fno-omit-frame-pointer -fsanitize=address,undefined -static-libasan -static-libubsan".split(
    " ",
  ),
  `-DREPORT_PATH="${reports}/report"`,
  join(checkout, "test/support/jobs/sanitizer-options.c"),
];

/** Returns and removes the reports that processes have written. */
function takeReports(): string {
  const paths = readdirSync(reports).map((name) => join(reports, name));
  const text = paths.map((path) => `${path}:\n${readFileSync(path, "utf8")}`).join("\n");
  for (const path of paths) rmSync(path);
  return text;
}

before(async () => {
  // Jobs run as other users.
  mkdirSync(reports);
  chmodSync(directory, 0o755);
  chmodSync(reports, 0o1777);
  await compileNativeProgram(program, hostArchitecture, options);
  process.env["PROVISION_TEST_NATIVE_PROGRAM"] = program;
});

after(() => rmSync(directory, { recursive: true }));

test("the tests get the build with the sanitizers", async () => {
  assert.ok(readFileSync(await cachedNativeProgram(join(directory, "native"))).includes("__asan_init"));
});

test("errors are found in another user's child process without environment, output or exit status", async () => {
  const input = `#include <stdlib.h>
    #include <sys/wait.h>
    #include <unistd.h>
    int main(int argc, char **argv) {
      if (fork() != 0) return wait(NULL) < 0;
      volatile int sum = 2147483647 + argc;
      char *volatile freed = malloc(1);
      free(freed);
      return *freed;
    }`;
  const faulty = join(directory, "faulty");
  await execa("cc", [...options, "-o", faulty, "-x", "c", "-"], { input });
  await execa(faulty, { uid: 60_001, gid: 60_001, extendEnv: false, env: {}, stdio: "ignore" });
  const found = takeReports();
  assert.match(found, /signed integer overflow/);
  assert.match(found, /heap-use-after-free/);
});

for (const file of files)
  test(`${file} passes without a sanitizer's report`, async (t) => {
    const argv = [
      "--test",
      "--test-reporter=spec",
      `--test-skip-pattern=${excluded}`,
      `test/interop/${file}`,
    ];
    const { exitCode, all } = await execa(process.execPath, argv, {
      cwd: checkout,
      env: { NODE_TEST_CONTEXT: undefined },
      cancelSignal: t.signal,
      all: true,
      reject: false,
    });
    const found = takeReports();
    assert.ok(found === "", found);
    assert.equal(exitCode, 0, all);
  });
