import assert from "node:assert/strict";
import { test } from "node:test";
import { limits } from "../../../../server/base/lib/limits.ts";
import { parsePlacedYaml } from "../../../../server/base/lib/placed-yaml.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { serveApi } from "../api/api-fixture.ts";

function lines(count: number, line: (index: number) => string): string {
  return Array.from({ length: count }, (_, index) => `${line(index)}\n`).join("");
}

function yamlError(text: string): string | undefined {
  return parsePlacedYaml(text, "f").errors[0]?.message;
}

test("YAML past a limit is refused with the limit's name", () => {
  for (const deep of [
    "[".repeat(100_000),
    "- ".repeat(50_000),
    "{a: ".repeat(100_000),
    lines(70, (at) => `${" ".repeat(at)}a:`),
  ])
    assert.equal(yamlError(deep), "nesting exceeds the limit of 64 levels");
  assert.equal(yamlError("[".repeat(64) + "]".repeat(64)), undefined);
  assert.equal(yamlError(`#${"x".repeat(limits.inputFileBytes)}`), "the file exceeds the limit of 16 MiB");
  for (const wide of [`nodes:\n${lines(200_001, (at) => `  n${at}: {}`)}`, `[${"1,".repeat(200_001)}]`])
    assert.equal(yamlError(wide), "a map or list exceeds the limit of 200,000 entries");
});

test("YAML aliases count with their expanded size and depth", () => {
  const doubling = `a0: &a0 [x]\n${lines(40, (at) => `a${at + 1}: &a${at + 1} [*a${at}, *a${at}]`)}`;
  assert.match(yamlError(doubling) ?? "", /aliases expanded.*limit of 2,000,000/);
  assert.match(
    yamlError(`a0: &a0 [x]\n${lines(99, (at) => `a${at + 1}: &a${at + 1} [*a${at}]`)}`) ?? "",
    /64 levels/,
  );
  assert.match(yamlError(`- &a ${"x".repeat(100_000)}\n${lines(3000, () => "- *a")}`) ?? "", /256 MiB/);
  assert.match(yamlError("&a [*a]") ?? "", /inside its own anchor/);
  assert.match(yamlError("[*a]") ?? "", /no anchor/);
  assert.match(yamlError("a: 1\na: 2") ?? "", /unique/);
  const shared = parsePlacedYaml(`- &a {b: 1}\n${lines(500, () => "- *a")}`, "f").value;
  assert.deepEqual(
    shared,
    Array.from({ length: 501 }, () => ({ b: 1 })),
  );
});

test("a cluster file that expands past a limit is refused", async (t) => {
  const { refuse, write } = await serveHead(t);
  const plan = (text: string): Promise<string> => refuse("plan", write("c.yaml", `version: 1\n${text}`));
  assert.match(
    await plan(`nodes:\n${lines(200, (at) => `  r${at}n[1-99999]: {}`)}`),
    /c\.yaml:5:.*exceeds the limit of 200,000 nodes/,
  );
  assert.match(
    await plan(`nodes:\n  n[1-99999]: {macs: [${"02:00:00:00:00:01+,".repeat(11)}]}`),
    /limit of 1,000,000 MAC addresses/,
  );
  assert.match(
    await plan(`nodes:\n  n[1-9999]: {settings: {files: {/a: {content: ${"x".repeat(100_000)}}}}}`),
    /limit of 256 MiB/,
  );
  const chain = lines(5000, (at) => `  g${at + 1}: {groups: [g${at}]}`);
  assert.match(
    await plan(`groups:\n  g0: {}\n${chain}nodes: {n1: {groups: [g5000]}}`),
    /inheritance exceeds the limit of 64 levels/,
  );
});

test("commands past a limit are refused with a short error", async (t) => {
  const { run, refuse, write } = await serveHead(t);
  assert.match(await refuse("add-node", "n[1-99999]"), /too few free addresses/);
  const outside = await refuse("add-node", "n[1-99999]", "--ip", "10.9.0.2+");
  assert.match(outside, /of the 99999 addresses cannot be used/);
  assert.ok(outside.length < 500);
  assert.match(await refuse("add-node", `${"a".repeat(300)}[1-99999]`), /limit of 255 characters/);
  const chain = lines(63, (at) => `  g${at + 1}: {groups: [g${at}]}`);
  await run(
    "apply",
    write("c.yaml", `version: 1\ngroups:\n  g0: {}\n${chain}nodes:\n  n[1-300]: {}`),
    "--yes",
  );
  assert.match(await refuse("add-group", "g64", "--group", "g63"), /limit of 64 levels/);
  assert.match(await refuse("remove-node", `${"all,".repeat(4000)}all`), /limit of 1,000,000 selected names/);
  const many = await refuse("set-node", "all", "--ip", "10.8.0.1+");
  assert.equal(many.split("\n").length, limits.errors + 2);
  assert.match(many, /and 100 more \(at most 200 errors are listed\)$/);
});

test("a template past a limit is refused before it is used", async (t) => {
  const { run, refuse, write } = await serveHead(t);
  await run("add-node", "n[1-200]");
  const refused = (source: string): Promise<string> => {
    write("t.hbs", source);
    return refuse("set-node", "all", "--setting", "files./etc/t.template=t");
  };
  const nested = (depth: number, open: string, inside: string, close: string): string =>
    open.repeat(depth) + inside + close.repeat(depth);
  assert.match(
    await refused(nested(5000, "{{#if node}}", "", "{{/if}}")),
    /t\.hbs:1: nesting exceeds the limit of 64 levels/,
  );
  assert.match(await refused(`{{#if node}}${"{{else if node}}".repeat(100)}{{/if}}`), /limit of 64 levels/);
  assert.match(await refused(`{{json ${nested(100, "(json ", "node", ")")}}}`), /limit of 64 levels/);
  assert.match(await refused("{{domain}}".repeat(2000)), /limit of 5,000 tokens/);
  assert.match(await refused("x".repeat(limits.templateBytes + 1)), /limit of 1 MiB/);
  assert.match(
    await refused(nested(3, "{{#each @root.nodes}}", "", "{{/each}}")),
    /limit of 2,500,000 steps/,
  );
  assert.match(await refused(`{{#nodes}}${"x".repeat(400_000)}{{/nodes}}`), /limit of 64 MiB/);
});

test("a large inventory is stored, rendered, exported and rolled back", async (t) => {
  const { core, run, write } = await serveHead(t);
  write("t.hbs", "{{#each nodes}}{{@index}} {{name}} of {{../node.name}}{{#if @last}}.{{/if}}\n{{/each}}end");
  await run("add-group", "g", "--setting", "files./etc/t.template=t");
  await run("add-node", "n[1-2100]", "--group", "g", "--option", "224=hex:0a");
  const { files } = await core.useCases.render.node("n7");
  const textOf = (path: string): string | undefined => files.find((file) => file.path === path)?.text;
  assert.equal(
    textOf("/etc/t"),
    `${lines(2100, (at) => `${at} n${at + 1} of n7${at === 2099 ? "." : ""}`)}end`,
  );
  assert.equal(textOf("/etc/hosts")?.match(/ n\d+$/gm)?.length, 2100);
  const before = await run("export");
  assert.match(before, /n\[1-2100\]:/);
  assert.equal(JSON.parse(await run("remove-node", "all", "--json")).changed.length, 2100);
  await run("rollback", "2", "--yes");
  assert.equal(await run("export"), before);
  assert.equal(await run("events", "all"), "");
});

test("a request body past a limit is refused with the limit's name", async (t) => {
  const { send } = await serveApi(t);
  const refusal = async (body: unknown): Promise<string> => {
    const response = await send("POST", "/api/v1/groups", body);
    assert.equal(response.status, 400);
    return JSON.stringify(response.body);
  };
  assert.match(await refusal({ name: "x".repeat(limits.requestBytes) }), /limit of 32 MiB/);
  assert.match(await refusal(JSON.parse("[".repeat(100) + "]".repeat(100))), /limit of 64 levels/);
  assert.match(
    await refusal({ groups: Array.from({ length: 250_001 }, () => 1) }),
    /limit of 250,000 keys and values/,
  );
  assert.match(
    await refusal(JSON.parse('{"name":"g","settings":{"bonds":{"__proto__":{}}}}')),
    /__proto__ is reserved/,
  );
  const path = Array.from({ length: 9000 }, () => "a");
  assert.match(
    await refusal({ name: "g", settingEdits: [{ op: "set", path, value: 1 }] }),
    /there is no setting/,
  );
});
