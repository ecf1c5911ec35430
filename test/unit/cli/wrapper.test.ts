import assert from "node:assert/strict";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../../support/general/temporary.ts";

/** Returns a checkout with only the scripts, and with a `node` that prints its arguments in `nodeDirectory`. */
function checkoutWithNodeIn(t: TestContext, nodeDirectory: string): string {
  const checkout = temporaryDirectory(t);
  cpSync(join(import.meta.dirname, "../../../scripts"), join(checkout, "scripts"), { recursive: true });
  for (const name of ["server", nodeDirectory]) mkdirSync(join(checkout, name), { recursive: true });
  const script = '#!/bin/sh\n[ "$1" = -p ] && echo 26 || echo "$@"\n';
  writeFileSync(join(checkout, nodeDirectory, "node"), script, { mode: 0o755 });
  return checkout;
}

test("V8 flags are passed for serve and for no other command", async (t) => {
  const command = join(checkoutWithNodeIn(t, ".node/bin"), "scripts/provision");
  const cases: readonly [string, boolean][] = [
    ["serve", true],
    ["serve --config a.yaml", true],
    ["--config a.yaml --color never serve", true],
    ["--config=a.yaml serve --proxy", true],
    ["status", false],
    ["help serve", false],
    ["--config serve status", false],
    ["--config", false],
  ];
  for (const [line, expected] of cases) {
    const { stdout } = await execa(command, line.split(" "));
    assert.equal(stdout.startsWith("--initial-heap-size="), expected, line);
    assert.ok(stdout.endsWith(`/server/cli/main.ts ${line}`), stdout);
  }
});

test("commands work when the first Node in PATH cannot run them", async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(
    join(directory, "node"),
    "#!/bin/sh\necho 'No such built-in module: node:ffi' >&2; exit 1\n",
    {
      mode: 0o755,
    },
  );
  const { stdout } = await execa(join(import.meta.dirname, "../../../scripts/provision"), ["--help"], {
    env: { PATH: `${directory}:/usr/bin:/bin` },
  });
  assert.match(stdout, /^Usage: provision/);
});

test("a Node 26 in PATH is not used in place of the pinned one", async (t) => {
  const checkout = checkoutWithNodeIn(t, "system");
  const { exitCode, stderr } = await execa(join(checkout, "scripts/provision"), ["status"], {
    env: { PATH: `${checkout}/system:/usr/bin:/bin` },
    reject: false,
  });
  assert.equal(exitCode, 1);
  assert.match(stderr, /scripts\/setup$/);
});
