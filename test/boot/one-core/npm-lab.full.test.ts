import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { installWithNpm, publicDirectory, runInstalled } from "../../support/installation/installed.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

for (const source of ["tarball", "git"] as const) {
  test(`installed by npm from a ${source} source, lab up boots a node`, timeLimit(1200), async (t) => {
    const directory = publicDirectory();
    const installed = await installWithNpm(source, directory);
    const lab = (verb: string, ...words: string[]) =>
      runInstalled(installed, "provision", "lab", verb, "--name", `npm-${process.pid}`, ...words);
    t.after(async () => {
      await lab("down");
      rmSync(directory, { recursive: true });
    });
    assert.match(await runInstalled(installed, "provision", "setup"), /^All system packages are installed/);
    await lab("up", "--nodes", "1", "--firmware", "bios", "--image", "busybox", "--image-store", imageStore);
    assert.equal(await lab("ssh", "n001", "--", "mexec", "hostname"), "n001");
  });
}
