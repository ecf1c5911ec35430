import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { Budget } from "../../../../server/base/template/bounds.ts";
import { updateOf } from "../../../../server/nodes/overlay/files/manifest.ts";
import { netconsoleSource } from "../../../../server/nodes/overlay/netconsole-source.ts";
import { NodeFiles } from "../../../../server/nodes/overlay/node-files.ts";
import { LiveDirectory } from "../../../../server/state/inventory/live-directory.ts";
import type { ClusterNode } from "../../../../server/state/model/node.ts";
import { inventoryCommands } from "../../../support/inventory/inventory.ts";
import { seededRandom } from "../../../support/general/seed.ts";
import { serveHead } from "../../../support/head/served-head.ts";

/** Each template reaches the inventory by another way. */
const templates = {
  own: '{{node.name}} {{default variables.rack "none"}}',
  fixed: "{{head.name}} {{json dns}}",
  genders:
    '{{#each nodes}}{{name}} {{default variables.rack "none"}}{{#if (inGroup "b")}},b{{/if}}\n{{/each}}',
  peers: "{{#each nodes}}{{#if (eq variables.rack @root.variables.rack)}}{{ip}} {{/if}}{{/each}}",
  others: "{{#each nodes}}{{#if (ne name @root.node.name)}}{{name}} {{/if}}{{/each}}",
  with: "{{#each nodes}}{{#with variables}}{{#if gpu}}{{gpu}}{{/if}}{{/with}};{{/each}}",
  lookup: '{{#each nodes}}{{json (lookup (lookup this "variables") "gpu")}};{{/each}}',
  all: "{{#each nodes}}{{json variables}}{{/each}}",
  root: "{{json @root}}",
  sometimes: "{{#each nodes}}{{#if variables.gpu}}{{@root.node.name}}{{/if}}{{/each}}",
  grouped: "{{json variables}} {{#each nodes}}{{json allGroups}}{{/each}}",
  first: "{{json nodes.[0].variables}}",
};

const empty = new Uint8Array();
const programs = async () => ({
  agent: empty,
  storage: empty,
  mon: empty,
  head: empty,
  migration: empty,
  hardware: empty,
});

/** Returns a head whose nodes n1 to nCOUNT are in the group `a`, and all report. */
async function cluster(t: TestContext, count: number) {
  const head = await serveHead(t);
  const { core } = head;
  const { directory, liveUpdates, nodeFiles } = core;
  nodeFiles.programs = programs;
  for (const [name, source] of Object.entries(templates)) head.write(`${name}.hbs`, source);
  const inventory = inventoryCommands(core.useCases);
  await head.run("add-group", "a", "--setting", "variables.rack=r0", "--setting", "variables.gpu=null");
  await head.run("add-group", "b");
  await inventory.addNodes({ range: `n[1-${count}]`, groups: ["a"] });
  const current = t.mock.method(nodeFiles, "current");
  const versionOf = async (node: ClusterNode): Promise<string | undefined> => {
    const report = { version: "of the boot", boot: {} };
    await liveUpdates.reported(node, report);
    // This waits for the rendering, which a report does only briefly.
    await liveUpdates.secretFilesOf(node);
    return liveUpdates.reported(node, report);
  };
  return {
    ...head,
    inventory,
    versionOf,
    set: (range: string, ...settings: string[]) => inventory.setNodes({ range, settings }),
    /** Lets all nodes report, and returns the names of those whose files were rendered for that. */
    rendered: async (): Promise<string[]> => {
      current.mock.resetCalls();
      for (const node of directory.nodes()) await versionOf(node);
      return current.mock.calls.map(({ arguments: [node] }) => node.name);
    },
    contentsAt: async (path: string): Promise<Set<Uint8Array | undefined>> => {
      const contents = new Set<Uint8Array | undefined>();
      for (const node of directory.nodes()) {
        const { files } = await nodeFiles.current(node, directory, { privateKey: "", publicKey: "" });
        contents.add(files.find((file) => file.path === path)?.content);
      }
      return contents;
    },
  };
}

test("a change renders only the nodes whose files can depend on it", async (t) => {
  const { set, run, rendered, inventory } = await cluster(t, 5);
  await set("n1", "files./etc/t.template=genders");
  await set("n2", "files./etc/t.template=peers");
  await set("n3", "files./etc/t.template=others");
  await inventory.setNodes({ range: "n4", groups: ["b", "a"] });
  await rendered();
  await set("n5", "variables.unread=1");
  assert.deepEqual(await rendered(), ["n5"]);
  await set("n5", "variables.rack=r5");
  assert.deepEqual(await rendered(), ["n1", "n2", "n5"]);
  await run("set-group", "b", "--setting", "variables.unread=2");
  assert.deepEqual(await rendered(), ["n4"]);
  await inventory.addNodes({ range: "n6" });
  assert.deepEqual(await rendered(), ["n1", "n2", "n3", "n4", "n5", "n6"]);
});

test("a template that reads nothing of its node, and the hosts file, are rendered once for each version", async (t) => {
  const { set, contentsAt } = await cluster(t, 4);
  await set("all", "files./etc/genders.template=genders", "files./etc/others.template=others");
  const [genders, hosts] = [await contentsAt("/etc/genders"), await contentsAt("/etc/hosts")];
  assert.deepEqual([genders.size, hosts.size, (await contentsAt("/etc/others")).size], [1, 1, 4]);
  await set("n1", "variables.unread=1");
  assert.ok((await contentsAt("/etc/genders")).isSubsetOf(genders));
  await set("n1", "variables.rack=r1");
  assert.ok((await contentsAt("/etc/hosts")).isSubsetOf(hosts));
  const changed = [...(await contentsAt("/etc/genders"))].map((bytes) => new TextDecoder().decode(bytes));
  assert.deepEqual(changed, ["n1 r1\nn2 r0\nn3 r0\nn4 r0\n"]);
});

test("a template is rendered again when a name that it tests for no longer exists", async (t) => {
  const { core, set, rendered } = await cluster(t, 3);
  await set("n1", "files./etc/t.template=genders");
  await rendered();
  // Commands refuse this change, because it breaks the template.
  core.directory.applyGroups([], "b");
  assert.deepEqual(await rendered(), ["n1"]);
});

test("all nodes share the buffers of any number of files, also nodes with files of their own", async (t) => {
  const { set, run, contentsAt } = await cluster(t, 3);
  const files = Array.from({ length: 70 }, (_, at) => `files./opt/f${at}.content=${"x".repeat(4096)}${at}`);
  await run("set-group", "a", ...files.flatMap((file) => ["--setting", file]));
  await set("n2", "files./etc/mine.content=mine");
  assert.equal((await contentsAt("/opt/f0")).size, 1);
});

test("the first node that reaches a template's limit ends the check", async (t) => {
  const { refuse, write } = await cluster(t, 20);
  write(
    "large.hbs",
    `{{node.name}}{{#each nodes}}{{#each @root.nodes}}${"x".repeat(400_000)}{{/each}}{{/each}}`,
  );
  const spend = t.mock.method(Budget.prototype, "spend");
  assert.match(
    await refuse("set-node", "all", "--setting", "files./etc/t.template=large"),
    /limit of 64 MiB/,
  );
  assert.equal(spend.mock.calls.filter(({ error }) => error !== undefined).length, 1);
});

test("after generated changes, every node is given what a head without caches would give it", async (t) => {
  const names = Object.keys(templates);
  const { core, set, run, inventory, versionOf, write } = await cluster(t, names.length + 1);
  for (const [at, name] of names.entries()) await set(`n${at + 1}`, `files./etc/t.template=${name}`);
  const random = seededRandom();
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T;
  const anyNode = (): string => pick(core.directory.nodes()).name;
  const variable = (): string => `variables.${pick(["rack", "gpu", "unread"])}`;
  const assignment = (): string => `${variable()}=${pick(["r1", "r2", "7", "null"])}`;
  const template = (): string => `files./etc/${pick(["t", "u"])}.template=${pick(names)}`;
  const changes: ((step: number) => unknown)[] = [
    () => set(anyNode(), assignment()),
    () => set(anyNode(), assignment()),
    () => set(anyNode(), assignment()),
    () => inventory.setNodes({ range: anyNode(), unset: [variable()] }),
    () => inventory.setNodes({ range: anyNode(), groups: pick([["a"], ["b", "a"], ["a", "b"]]) }),
    () => set(anyNode(), template()),
    () => run("set-group", pick(["a", "b", "all"]), "--setting", assignment()),
    () => run("set-group", "b", "--setting", template()),
    (step) => run("set-group", "b", "--setting", `files./etc/c.content=text ${step}`),
    (step) => set(anyNode(), `interfaces.eth1.addresses=10.8.0.${step}/24`),
    (step) => run("set-node", anyNode(), "--ip", `10.9.7.${step}`),
    (step) => inventory.addNodes({ range: `m${step}`, groups: ["a"] }),
    () => inventory.removeNodes({ range: anyNode() }),
    () => {
      write(`${pick(names)}.hbs`, pick(Object.values(templates)));
      core.nodeFiles.templateRevision({ isUrgent: true });
    },
  ];
  let accepted = 0;
  for (let step = 1; step <= 60; step += 1) {
    try {
      await pick(changes)(step);
      accepted += 1;
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
    }
    // The copies have no entry in any cache that is keyed by identity.
    const directory = new LiveDirectory();
    directory.applyGroups(structuredClone(core.directory.groups()));
    directory.apply(structuredClone(core.directory.nodes()));
    const fresh = new NodeFiles(core.config, core.urls.base, () => core.registry.authorityCertificate());
    fresh.programs = programs;
    fresh.addSource(netconsoleSource(core.config.recovery.netconsole));
    // Some nodes miss some versions.
    for (const node of core.directory.nodes().filter(() => random() < 0.8)) {
      const copy = directory.byId(node.id) as ClusterNode;
      const { image } = core.bootPlans.planOf(node);
      const { files, keep } = await fresh.current(
        copy,
        directory,
        await core.nodeStore.sshHostKey(node.id),
        image,
      );
      const place = `${node.name} after step ${step}`;
      assert.equal(await versionOf(node), updateOf(files, keep).manifest.version, place);
      // `siteFilesAt` shares nothing between nodes.
      for (const { path, content } of files.filter((file) => /^\/etc\/[tu]$/.test(file.path)))
        assert.deepEqual(content, fresh.siteFilesAt(copy, directory, [path])[0]?.content, place);
    }
  }
  assert.ok(accepted > 45, `only ${accepted} changes were accepted`);
});
