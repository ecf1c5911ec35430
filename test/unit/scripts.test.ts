import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";

const checkout = join(import.meta.dirname, "../..");

test("the commands find the system's install, even if scripts/ comes first in PATH", async () => {
  const { stdout } = await execa("bash", ["-c", ". scripts/node.sh; command -v install"], {
    cwd: checkout,
    env: { PATH: `${checkout}/scripts:/usr/bin:/bin` },
  });
  assert.equal(stdout, "/usr/bin/install");
});

test("bin/ has only the commands for users, and they run from there", async () => {
  const bin = join(checkout, "bin");
  assert.deepEqual(readdirSync(bin).toSorted(), ["mexec", "mkill", "mon", "mpmake", "mps", "provision"]);
  const { stdout } = await execa("provision", ["--version"], { env: { PATH: `${bin}:/usr/bin:/bin` } });
  assert.match(stdout, /\d+\.\d+\.\d+/);
});
