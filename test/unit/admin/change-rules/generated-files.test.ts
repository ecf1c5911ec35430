import assert from "node:assert/strict";
import { test } from "node:test";
import { rows } from "../../../../server/nodes/overlay/files/generated-files.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { storeUnchecked } from "../../../support/inventory/unchecked-files.ts";

test("each generated file can be replaced only as its row states", async (t) => {
  const { run, refuse } = await serveHead(t);
  await run("add-node", "n1", "--mac", "52:54:00:00:00:01");
  const guarded = [];
  for (const { path, replace } of rows) {
    const command = ["set-node", "n1", "--dry-run", "--setting", `files.${path}.content=# nothing`];
    const confirmed = [...command, "--setting", `files.${path}.replacesGenerated=true`];
    if (replace === "freely") await run(...command);
    else if (replace === "never") assert.match(await refuse(...confirmed), /cannot be set/, path);
    else {
      assert.ok((await refuse(...command)).includes(replace.instead), path);
      await run(...confirmed);
      guarded.push(path);
    }
  }
  for (const path of ["/root/.ssh/authorized_keys", "/etc/ssh/ssh_known_hosts", "/etc/ssh/shosts.equiv"])
    assert.ok(guarded.includes(path), path);
});

test("a stored file in place of the known hosts can be changed, inherited and brought back", async (t) => {
  const { run, core } = await serveHead(t);
  const path = "/etc/ssh/ssh_known_hosts";
  await storeUnchecked(core, "compute", { [path]: { content: "# one\n" } });
  await run("add-node", "n1", "--mac", "52:54:00:00:00:01", "--group", "compute");
  await run("set-group", "compute", "--setting", `files.${path}.content=# two`);
  const number = String(core.inventory.changeNumber);
  await run("set-group", "compute", "--unset", `files.${path}`);
  await run("rollback", number, "--yes");
  assert.match(await run("render", "n1", "--file", path), /^# two\n?$/);
});
