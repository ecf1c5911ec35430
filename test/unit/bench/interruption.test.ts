import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../../support/general/temporary.ts";

test("an interrupt removes every lab, although an earlier listener would end the process", async (t) => {
  const program = join(temporaryDirectory(t), "provision");
  writeFileSync(program, '#!/bin/sh\necho "$@" >>"$0.calls"\n', { mode: 0o755 });
  const script = `
    import { bootLab } from ${JSON.stringify(import.meta.resolve("../../support/lab/boot-lab.ts"))};
    process.once("SIGINT", () => process.exit(1));
    for (const name of ["bench", "rival"]) bootLab(name, ${JSON.stringify(program)});
    setInterval(() => {}, 1000);
    process.kill(process.pid, "SIGINT");`;
  const { exitCode } = await execa(process.execPath, ["--input-type=module", "--eval", script], {
    reject: false,
  });
  assert.equal(exitCode, 130);
  assert.equal(readFileSync(`${program}.calls`, "utf8"), "lab down --name bench\nlab down --name rival\n");
});
