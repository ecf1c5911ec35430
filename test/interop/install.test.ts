import assert from "node:assert/strict";
import { chmodSync, mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../support/temporary.ts";

const root = resolve(import.meta.dirname, "../..");

/** Installs from a checkout in $1, seen by nobody else: the places that are written to are empty here. */
const script = `set -e
  mount --rbind "$2" "$1/checkout"
  for place in /usr/local/bin /etc/systemd/system /etc/bash_completion.d; do mount -t tmpfs tmpfs "$place"; done
  "$1/checkout/scripts/install"
  readlink /usr/local/bin/mexec`;

test("install says when the checkout is closed to all but root", async (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, "checkout"));
  const install = (): Promise<{ stdout: string; stderr: string }> =>
    execa("unshare", ["--mount", "sh", "-c", script, "sh", directory, root]);
  const closed = await install();
  assert.match(closed.stderr, /^install: only root can run these commands: .*\/checkout$/m);
  chmodSync(directory, 0o755);
  const open = await install();
  assert.equal(open.stderr, "");
  assert.ok(open.stdout.endsWith(`\n${directory}/checkout/scripts/mexec`));
});
