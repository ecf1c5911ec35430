import assert from "node:assert/strict";
import { test } from "node:test";
import { serveDashboard } from "./dashboard-fixture.ts";

test("a node's page shows its log as text, newest first, but not to viewers", async (t) => {
  const { core, logIn } = await serveDashboard(t, "networkServices: { logs: true }");
  const writer = await core.journals.openWriter(core.directory.byName("n1") ?? assert.fail(), "a".repeat(32));
  await writer.append(() => [
    { atMs: 1000, priority: 6, identifier: "sshd", message: "earlier entry" },
    { atMs: 2000, priority: 3, identifier: "<x-evil>", message: "<x-evil>\u001B[2J" },
  ]);
  const { text } = await (await logIn("operator")).get("/nodes/n1");
  assert.match(text, />err<\/span> &lt;x-evil&gt;\\u001b\[2J[^]*earlier entry/);
  assert.doesNotMatch(text, /<x-evil/);
  const forViewer = await (await logIn("viewer")).get("/nodes/n1");
  assert.match(forViewer.text, /requires the role operator/);
  assert.doesNotMatch(forViewer.text, /earlier entry/);
});

test("if the head collects no logs, the page names the setting", async (t) => {
  const { logIn } = await serveDashboard(t);
  assert.match((await (await logIn()).get("/nodes/n1")).text, /set networkServices.logs to true/);
});
