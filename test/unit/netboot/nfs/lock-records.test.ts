import assert from "node:assert/strict";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { recorderProcesses } from "../../../../server/netboot/nfs/lock-records.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { until } from "../../../support/general/until.ts";

test("an nfsdcld that has exited does not count, although its parent has not collected it", async (t) => {
  const program = join(temporaryDirectory(t), "nfsdcld");
  symlinkSync("/bin/sleep", program);
  const recorder = execa(program, ["60"], { reject: false });
  t.after(() => void recorder.kill());
  const directory = `/proc/${recorder.pid}`;
  await until("it runs", () => recorderProcesses().includes(directory));

  recorder.kill("SIGKILL");
  // Node.js collects a child only in the event loop, so this loop leaves it a zombie.
  while (!readFileSync(`${directory}/stat`, "utf8").includes(") Z "));
  assert.ok(!recorderProcesses().includes(directory));
});
