import assert from "node:assert/strict";
import { test } from "node:test";
import { execa } from "execa";
import { buildDeb } from "../support/installation/installed.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

test("lintian reports no errors in the Debian package", async (t) => {
  const deb = await buildDeb(temporaryDirectory(t));
  const { stdout, exitCode } = await execa("lintian", ["--allow-root", "--fail-on", "error", deb], {
    reject: false,
  });
  t.diagnostic(stdout);
  assert.equal(exitCode, 0, stdout);
});
