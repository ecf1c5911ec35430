import assert from "node:assert/strict";
import { appendFileSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { offlineHead } from "../../support/head/offline-head.ts";

for (const format of ["yaml", "csv", "ansible"])
  test(`an export as ${format} keeps a copy of an edited file, and none of an earlier export`, async (t) => {
    const { run, directory } = offlineHead(t);
    const file = join(directory, "exported");
    const copies = () => readdirSync(directory).filter((name) => name.startsWith("exported."));
    for (const name of ["n1", "n2", "n3"]) {
      await run("add-node", name);
      await run("export", "--format", format, file);
    }
    assert.deepEqual(copies(), []);
    const exported = readFileSync(file, "utf8");
    appendFileSync(file, "# second rack\n");
    assert.match(
      (await run("export", "--format", format, file)).stderr,
      /kept the previous .* as .*exported\.~1~/,
    );
    assert.equal(readFileSync(`${file}.~1~`, "utf8"), `${exported}# second rack\n`);
    assert.equal(readFileSync(file, "utf8"), exported);
  });

test("an export names the content that it omits", async (t) => {
  const { run, json, write, directory } = offlineHead(t);
  const sudoers = "files./etc/sudoers.d/ops={content: ops, mode: 0440}";
  await run("set-group", "compute", "--setting", sudoers, "--setting", "files./etc/motd.content=text");
  await run("add-node", "n1", "--setting", `bmc.password=@${write("password", "Plum-4471")}`);
  for (const words of [[], [`${directory}/site/`], [`${directory}/a.yaml`], ["--format", "csv"]])
    assert.match(
      (await run("export", ...words)).stderr,
      /lacks the content of \/etc\/sudoers.d\/ops, bmc.password$/m,
    );
  assert.deepEqual((await json("export")).omitted, ["/etc/sudoers.d/ops", "bmc.password"]);
  assert.doesNotMatch((await run("export", "--secrets")).stderr, /lacks/);
});
