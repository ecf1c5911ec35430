import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { loadConfig } from "../../../server/state/config/load.ts";
import { openCore } from "../../../server/wiring/core.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { type OfflineHead, offlineHead } from "../../support/head/offline-head.ts";

/** Returns a head with the nodes n1 to n4, whose configuration has been edited since they were added. */
async function reconfigured(
  t: TestContext,
  edit: (text: string) => string,
  ...flags: string[]
): Promise<OfflineHead> {
  const head = offlineHead(t);
  await head.run("add-node", "n[1-4]", "--mac", "02:aa:00:00:00:01+", "--ip", "10.9.0.11+", ...flags);
  writeFileSync(head.config, edit(readFileSync(head.config, "utf8")));
  return head;
}

const newSubnet = (text: string): string => text.replaceAll("10.9.0.", "10.88.0.");

function invalidValues(head: OfflineHead): Promise<string[]> {
  return head.withCore(async ({ useCases }) =>
    (await useCases.cluster.check()).map(({ path }) => path.join(" ")),
  );
}

test("nodes move to a new subnet one by one, with set-node and with apply", async (t) => {
  const head = await reconfigured(t, newSubnet);
  for (const words of [["list-nodes"], ["show-node", "n1", "--origins"], ["why", "n1"], ["render", "n1"]])
    await head.run(...words);
  await head.run("set-node", "n1", "--ip", "10.88.0.11");
  await head.run("set-node", "n2", "--kernel-argument", "quiet");
  await head.run("remove-node", "n4");
  const exported = (await head.run("export")).stdout;
  await head.run("apply", head.write("cluster.yaml", exported.replace("10.9.0.12", "10.88.0.12")));
  assert.deepEqual(await invalidValues(head), ["node n3 ip"]);
  assert.match(await head.failure("set-node", "n3", "--ip", "10.9.0.50"), /not a host address/);
  await head.run("set-node", "n[1-3]", "--ip", "10.88.0.21+");
  assert.deepEqual(await invalidValues(head), []);
});

test("errors in settings and templates that a change did not introduce do not block it", async (t) => {
  const head = offlineHead(t);
  mkdirSync(join(head.directory, "templates"));
  head.write("templates/motd.hbs", "{{node.name}}");
  appendFileSync(head.config, `templates: ${head.directory}/templates\n`);
  const settings = [
    'interfaces.lan0={"card":"onboard","port":1}',
    'interfaces.lan1={"card":"onboard","port":2,"addresses":["10.88.0.210/24"]}',
    "files./etc/motd.template=motd",
  ];
  await head.run(
    "add-node",
    "n1",
    "--ip",
    "10.9.0.11",
    ...settings.flatMap((setting) => ["--setting", setting]),
  );
  writeFileSync(head.config, newSubnet(readFileSync(head.config, "utf8")));
  head.write("templates/motd.hbs", "{{missing}}");
  await head.run("set-node", "n1", "--ip", "10.88.0.11");
  await head.run(
    "apply",
    head.write("cluster.yaml", (await head.run("export")).stdout.replace("0.11", "0.12")),
  );
  assert.equal((await invalidValues(head)).length, 2);
  assert.match(
    await head.failure("set-node", "n1", "--setting", "interfaces.lan1.addresses=10.88.0.211/24"),
    /pool/,
  );
  assert.match(
    await head.failure("set-node", "n1", "--setting", "files./etc/issue.template=motd"),
    /missing/,
  );
});

test("the head starts with nodes in an old subnet, but not while one has its address", async (t) => {
  const serve = async ({ config }: OfflineHead): Promise<void> =>
    (await openCore(loadConfig(config), { log: silentLog, purpose: "serve" })).close();
  await serve(await reconfigured(t, newSubnet));
  const head = await reconfigured(t, (text) => text.replace("address: 10.9.0.1", "address: 10.9.0.11"));
  await assert.rejects(serve(head), /conflicts with the addresses of nodes/);
  await head.run("set-node", "n1", "--ip", "10.9.0.21");
  await serve(head);
});

for (const [what, edit] of [
  ["an unknown key", (text: string) => `${text}colour: red\n`],
  ["a pool outside the subnet", (text: string) => text.replace(/pool: .*/, "pool: 10.1.0.1-10.1.0.9")],
  ["an address outside the subnet", (text: string) => text.replace("address: 10.9", "address: 10.1")],
  ["an invalid subnet", (text: string) => text.replace("/24", "/99")],
  ["no interface", (text: string) => text.replace("interface: eth9\n", "")],
  ["a syntax error", (text: string) => `dns: [10.9.0.2\n${text}`],
  ["a repeated key", (text: string) => `${text}interface: eth8\n`],
] as const) {
  test(`a configuration with ${what} does not lock out export, set-node, remove-node or apply`, async (t) => {
    const head = await reconfigured(t, edit);
    assert.match(await head.failure("list-nodes"), /provision\.yaml has \d+ error/);
    const { stdout, stderr } = await head.run("export");
    assert.match(stderr, /warning: .*provision\.yaml has \d+ error/);
    await head.run("set-node", "n1", "--kernel-argument", "quiet");
    await head.run("remove-node", "n4");
    await head.run("apply", head.write("cluster.yaml", stdout.replace("[1-4]", "[1-2]")), "--yes");
    assert.match((await head.run("export")).stdout, /n\[1-2]/);
  });
}

test("no command guesses which database a broken configuration means", async (t) => {
  for (const wrong of [
    "stateDirectroy: ",
    "stateDirectory ",
    "  stateDirectory: ",
    "stateDirectory: relative",
  ]) {
    const head = offlineHead(t);
    writeFileSync(head.config, readFileSync(head.config, "utf8").replace("stateDirectory: ", wrong));
    assert.match(await head.failure("export"), /provision\.yaml has \d+ error/, wrong);
  }
});
