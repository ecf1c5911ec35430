import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mac } from "../../../server/base/lib/mac.ts";
import { serveHead } from "../../support/head/served-head.ts";

test("commands print lists that are longer than one page, and accept a range that is too long for a URL", async (t) => {
  const { core, run, refuse } = await serveHead(t);
  const names = Array.from({ length: 1100 }, (_, index) => `a-node-with-a-long-name-${1000 + index}`);
  await run("add-node", "a-node-with-a-long-name-[1000-2099]", "--mac", "52:54:00:00:00:01+");
  const namesIn = async (...words: string[]): Promise<string[]> =>
    (JSON.parse(await run(...words, "--json")) as { nodes: { name: string }[] }).nodes.map(
      ({ name }) => name,
    );

  assert.deepEqual(await namesIn("list-nodes"), names);
  assert.deepEqual(await namesIn("show-node", "all", "--origins"), names);
  assert.deepEqual(await namesIn("drain", "all"), names);
  const table = (await run("list-nodes")).split("\n");
  assert.equal(table.length, 1102);
  assert.equal(
    (await run("list-nodes", names[0] ?? "")).split("\n")[1]?.replaceAll(/ +/g, " "),
    table[1]?.replaceAll(/ +/g, " "),
  );

  for (const { macs } of core.directory.nodes())
    core.tracker.record({ kind: "script", mac: macs[0] as Mac, atMs: Date.now(), bytes: 1, known: true });
  const { events } = JSON.parse(await run("events", "--limit", "1050", "--json")) as {
    events: { node: string }[];
  };
  assert.deepEqual(
    events.map(({ node }) => node),
    names.slice(50),
  );

  assert.equal(await refuse("remove-group", ""), "provision: the name is empty");
  await run("remove-node", names.slice(1).join(","));
  assert.deepEqual(await namesIn("list-nodes"), names.slice(0, 1));
});
