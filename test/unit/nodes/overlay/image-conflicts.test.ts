import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { writeFiles } from "../../../support/images/apt-repository.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("a file that a boot could not install over the image is refused", async (t) => {
  const { core, run, refuse, write } = await serveHead(t);
  const root = core.catalog.find("debian-13")?.root ?? assert.fail();
  await run("add-group", "all-nodes");
  await run("add-node", "n1", "--group", "all-nodes", "--setting", "files./apps.link=/shared/apps");
  writeFiles(root, { "usr/lib/site/tool": "", "etc/issue": "" });
  for (const name of ["opt", "apps"]) mkdirSync(join(root, name));
  symlinkSync("/usr/lib", join(root, "libraries"));
  const refusal = (setting: string) => refuse("set-group", "all-nodes", "--setting", setting);

  assert.match(
    await refusal("files./opt.link=/shared/opt"),
    /files\.\/opt: is a directory in the image debian-13/,
  );
  assert.match(await refusal("files./libraries/site.content=x"), /is a directory in the image/);
  assert.match(await refusal("files./etc/issue/a/b.content=x"), /inside \/etc\/issue, which is a file/);
  const file = write("cluster.yaml", "version: 1\nnodes: {n1: {settings: {files: {/opt: {link: /x}}}}}\n");
  assert.match(await refuse("plan", file), /is a directory in the image/);
  assert.match(await refusal("files./etc/security.link=/x"), /n1: \/etc\/security cannot be a link/);
  // The conflict of /apps has come with the image, so it blocks no other change.
  await run("set-node", "n1", "--setting", "files./libraries/site/tool.content=x");
});
