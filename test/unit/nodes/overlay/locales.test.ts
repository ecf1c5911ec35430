import assert from "node:assert/strict";
import { test } from "node:test";
import { overlayWithoutPrograms } from "../../../support/nodes/overlay-files.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("the setting locale overrides the configuration key", async (t) => {
  const { core, run } = await serveHead(t, "locale: C.UTF-8");
  const selection = async (name: string, ...options: string[]): Promise<string> => {
    await run("add-node", name, ...options);
    const files = await overlayWithoutPrograms(core, core.directory.byName(name) ?? assert.fail());
    return Buffer.from(files.find(({ path }) => path === "/etc/locale.conf")?.content ?? []).toString();
  };
  assert.equal(await selection("n1"), "LANG=C.UTF-8\n");
  assert.equal(await selection("n2", "--setting", "locale=de_AT.UTF-8"), "LANG=de_AT.UTF-8\n");
});
