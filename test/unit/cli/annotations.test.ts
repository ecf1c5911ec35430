import assert from "node:assert/strict";
import { test } from "node:test";
import { offlineHead, type OfflineHead } from "../../support/head/offline-head.ts";

async function notes({ json }: OfflineHead): Promise<(string | undefined)[]> {
  return (await json<{ nodes: { note?: string }[] }>("list-nodes")).nodes.map(({ note }) => note);
}

test("a note is shown, survives other changes, and does not reach the node", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n[1-2]", "--mac", "52:54:00:00:00:01+");
  assert.doesNotMatch((await head.run("list-nodes")).stdout, /NOTE|REASON/);
  await head.run("add-node", "n3", "--note", "spare");
  const changed = await head.run("set-node", "n1", "--note", " rack 2, slot 14 ");
  assert.doesNotMatch(changed.stdout + changed.stderr, /reboot/i);
  await head.run("set-node", "n1", "--kernel-argument", "quiet");
  assert.deepEqual(await notes(head), ["rack 2, slot 14", undefined, "spare"]);
  assert.match((await head.run("list-nodes")).stdout, /NOTE *\nn1 .* rack 2, slot 14\n/);
  assert.match((await head.run("show-node", "n1")).stdout, /^note +rack 2, slot 14$/m);
  assert.match((await head.run("why", "n1")).stdout, /note: rack 2, slot 14/);
  await head.run("set-node", "n1", "--no-note");
  await head.run("set-node", "n3", "--note", "");
  assert.deepEqual(await notes(head), [undefined, undefined, undefined]);
});

test("export, apply and rollback keep notes that look like YAML", async (t) => {
  const head = offlineHead(t);
  const texts = ["0644", "null", "a: b # c", "*x &y", "n+", "{{name}} $(id) <b>", "Lüfter 🔥", `'"\\`];
  await head.run("add-node", "n[1-9]", "--mac", "52:54:00:00:00:01+");
  for (const [index, text] of texts.entries()) await head.run("set-node", `n${index + 1}`, "--note", text);
  const file = head.write("cluster.yaml", (await head.run("export")).stdout);
  await head.run("set-node", "all", "--no-note");
  const plan = await head.json<{ nodes: unknown[]; reboots: unknown[] }>("plan", file);
  assert.deepEqual([plan.nodes.length, plan.reboots], [texts.length, []]);
  await head.run("apply", file);
  assert.deepEqual(await notes(head), [...texts, undefined]);
  await head.run("rollback", "2", "--yes");
  assert.deepEqual((await notes(head)).filter(Boolean), ["0644"]);
});

test("a note in a file applies to a range, and a merge keeps the notes that it omits", async (t) => {
  const head = offlineHead(t);
  await head.run(
    "apply",
    "--yes",
    head.write("a.yaml", "version: 1\nnodes:\n  n[1-2]:\n    note: >\n      top\n      shelf\n"),
  );
  await head.run("apply", "--merge", head.write("b.yaml", "version: 1\nnodes:\n  n1: {loader: grub}\n"));
  assert.deepEqual(await notes(head), ["top shelf", "top shelf"]);
});

test("a note or a reason that is not one short line is refused", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n1", "--note", "old");
  for (const text of ["two\nlines", "\u001B[2J", "a\u202Eb", "x".repeat(201)]) {
    const error = /must be one line|200 characters/;
    const file = head.write("c.yaml", `version: 1\nnodes:\n  n1: {note: ${JSON.stringify(text)}}\n`);
    assert.match(await head.failure("set-node", "n1", "--note", text), error);
    assert.match(await head.failure("apply", file), error);
    assert.match(await head.failure("drain", "n1", "--reason", text), error);
  }
  assert.deepEqual(await notes(head), ["old"]);
  assert.doesNotMatch((await head.run("list-nodes")).stdout, /drained/);
});

test("a drain has its reason until another replaces it, or the drain ends", async (t) => {
  const head = offlineHead(t);
  const reason = async () =>
    (await head.json<{ nodes: { jobs: { drained?: { reason?: string } } }[] }>("list-nodes")).nodes[0]?.jobs
      .drained?.reason;
  await head.run("add-node", "n1");
  await head.run("drain", "n1", "--reason", "bad fan");
  assert.match((await head.run("list-nodes")).stdout, /REASON *\nn1 .* drained .* bad fan\n/);
  assert.match((await head.run("why", "n1")).stdout, /drained by .*: bad fan/);
  assert.match((await head.run("show-node", "n1")).stdout, /^drain reason +bad fan$/m);
  assert.match((await head.run("history")).stdout, /drain \(bad fan\) n1/);
  await head.run("drain", "n1", "--now");
  assert.equal(await reason(), "bad fan");
  await head.run("drain", "n1", "--reason", "fan ordered");
  assert.equal(await reason(), "fan ordered");
  await head.run("drain", "n1", "--reason", "");
  assert.equal(await reason(), undefined);
  await head.run("drain", "n1", "--reason", "again");
  await head.run("undrain", "n1");
  await head.run("drain", "n1");
  assert.equal(await reason(), undefined);
});
