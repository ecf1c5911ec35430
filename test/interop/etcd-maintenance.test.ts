import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { etcdProgram } from "../../server/standby/etcd-program.ts";
import { createMembers } from "../support/standby/etcd-members.ts";

const driver = join(import.meta.dirname, "../support/standby/etcd-alarm-driver.ts");
const quotaBytes = 4 * 1024 ** 2;

test("a full etcd is compacted and defragmented, and accepts writes again", async (t) => {
  const { rack, members } = await createMembers(t, { count: 1 });
  const { host, stateDirectory, membership } = members[0] ?? assert.fail();
  const { file, args } = await etcdProgram(stateDirectory, process.env["PATH"] ?? "").command(membership);
  void rack.spawn(host, [file, ...args, `--quota-backend-bytes=${quotaBytes}`], { stdio: "ignore" });
  const { stdout } = await rack.exec(host, [process.execPath, driver, stateDirectory]);
  const { refusal, health, laterRefusal } = JSON.parse(stdout);
  assert.match(refusal, /database space exceeded/);
  assert.equal(health.problem, undefined);
  assert.ok(health.bytes < quotaBytes / 2, stdout);
  assert.equal(laterRefusal, undefined);
});
