import assert from "node:assert/strict";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { historyWithoutFileContents } from "../../../server/admin/use-cases/redaction.ts";
import type { ChangeResult } from "../../../server/state/model/responses/changes.ts";
import type { GroupResponse, NodeResponse } from "../../../server/state/model/responses/nodes.ts";
import { effectiveSettings } from "../../../server/state/model/settings/effective.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { storeFormer } from "../../support/inventory/unchecked-files.ts";

/** Returns a head with n1 and n2 in the group compute, whose commands are given as lines. */
async function rack(t: TestContext) {
  const head = offlineHead(t);
  const run = async (line: string): Promise<string> => {
    const { stdout, stderr } = await head.run(...line.split(" "));
    return stdout + stderr;
  };
  const nodes = async (): Promise<Record<string, NodeResponse>> => {
    const list = await head.json<{ nodes: NodeResponse[] }>("list-nodes");
    return Object.fromEntries(list.nodes.map((node) => [node.name, node]));
  };
  await run("add-node n[1-2] --mac 52:54:00:00:00:01+ --group compute");
  return { head, run, nodes, failure: (line: string) => head.failure(...line.split(" ")) };
}

test("a command, its dry run, its JSON, its history and the plan show the value that is lost", async (t) => {
  const { head, run } = await rack(t);
  await run("set-group compute --kernel-argument iommu=pt");
  const lines = [
    "~ group compute",
    "    kernelArguments: iommu=pt -> hugepages=16",
    "inherited by 2 nodes: n[1-2]",
    "takes effect at next boot: n[1-2] (kernelArguments)",
  ];
  const file = head.write("cluster.yaml", (await run("export")).replace("iommu=pt", "hugepages=16"));
  const planned = (await run(`plan ${file}`)).split("\n");
  assert.deepEqual(planned.filter((line) => !line.startsWith("nodes:")).slice(0, 4), lines);
  const command = "set-group compute --kernel-argument hugepages=16";
  const json = JSON.parse(await run(`${command} --dry-run --json`)) as ChangeResult;
  assert.deepEqual(json.lines, lines);
  assert.deepEqual(json.changes[0]?.values[0]?.before, ["iommu=pt"]);
  assert.deepEqual(json.inheritedBy, ["n1", "n2"]);
  assert.equal(await run(command), `${lines.join("\n")}\nchanged: compute\n`);
  assert.deepEqual((await run("history 3")).trimEnd().split("\n  ").slice(1), lines);
  assert.equal(await run("set-group compute --add-kernel-argument hugepages=16"), "unchanged: compute\n");
  assert.equal(await run(command), "unchanged: compute\n");
  assert.equal(JSON.parse(await run("history --json")).changes.length, 3);
});

test("only a dry run shows the lines of a file, and never those of a secret", async (t) => {
  const { run } = await rack(t);
  const files =
    "files./etc/motd.content=hello --setting files./etc/key.content=hunter2 --setting files./etc/key.secret=true";
  const preview = await run(`set-group compute --setting ${files} --dry-run`);
  assert.match(preview, /^ {6}\+hello$/m);
  assert.doesNotMatch(preview, /hunter2/);
  assert.doesNotMatch(await run(`set-group compute --setting ${files}`), /hello|hunter2/);
  assert.match(
    await run("set-group compute --unset files --dry-run"),
    /motd\.content: \(removed, 5 bytes\)[^]*inherited by 2 nodes/,
  );
});

test("the content of files in the history lines of an earlier release stays hidden from viewers", async (t) => {
  const { head } = await rack(t);
  await head.withCore(async (core) => {
    const line = "n1: settings.files./etc/motd.content none -> hunter2";
    await storeFormer(core.inventory, {}, [line], { user: "ada", command: "apply" });
    const [entry] = await core.useCases.cluster.history(1);
    assert.deepEqual(historyWithoutFileContents(entry ?? assert.fail()).lines, [
      "n1: settings.files./etc/motd.content (secret)",
    ]);
  });
});

test("the history of a long change keeps its reboots", async (t) => {
  const { run } = await rack(t);
  await run("add-node c[01-40]");
  await run("set-node c[01-40] --ip 10.9.0.50+");
  assert.match(
    await run("history 3"),
    /… and \d+ more lines\n {2}takes effect at next boot: c\[01-40\] \(ip\)/,
  );
});

test("nodes join and leave one group, and keep their others", async (t) => {
  const { run, nodes, failure } = await rack(t);
  const groups = async () => Object.values(await nodes()).map((node) => node.groups.join());
  await run("add-group rack1");
  await run("add-group gpu --group compute");
  await run("set-node n1 --add-group gpu");
  await run("set-node all --add-group rack1,compute");
  assert.deepEqual(await groups(), ["gpu,compute,rack1", "compute,rack1"]);
  assert.match(
    await run("set-node all --remove-group compute"),
    /still inherited through another group by n1/,
  );
  assert.deepEqual(await groups(), ["gpu,rack1", "rack1"]);
  assert.match(await failure("set-node n1 --remove-group rack2"), /there is no group rack2/);
  assert.match(await failure("set-group compute --add-group gpu"), /inherit/);
  assert.match(await run("set-group gpu --add-group rack1"), /groups: compute -> compute rack1/);
});

test("kernel arguments are added and removed, also inherited ones, and a cluster file keeps that", async (t) => {
  const { head, run, nodes, failure } = await rack(t);
  const origins = async (name: string): Promise<string[]> =>
    (await run(`show-node ${name} --origins`)).match(
      /(?<=^kernelArgument +)(?!panic|oops|rd\.|.*recovery\.reboot$)\S+/gm,
    ) ?? [];
  await run("set-group all --add-kernel-argument quiet --add-kernel-argument console=tty0");
  await run("set-group compute --kernel-argument ~old --add-kernel-argument console=ttyS0,115200");
  await run("set-group compute --remove-kernel-argument quiet");
  assert.match(
    await run("set-node n1 --remove-kernel-argument console --add-kernel-argument console=ttyS1"),
    /omittedKernelArguments: none -> console\ntakes effect at next boot: n1/,
  );
  assert.deepEqual(await origins("n1"), ["~old", "console=ttyS1"]);
  assert.deepEqual(await origins("n2"), ["console=tty0", "~old", "console=ttyS0,115200"]);

  const exported = await run("export");
  await run("rollback 1 --yes");
  await run(`apply ${head.write("cluster.yaml", exported)}`);
  assert.equal(await run("export"), exported);
  assert.deepEqual(await origins("n1"), ["~old", "console=ttyS1"]);

  await run("set-node n1 --remove-kernel-argument console=ttyS1 --add-kernel-argument console");
  const { n1 } = await nodes();
  assert.deepEqual([n1?.kernelArguments, n1?.omittedKernelArguments], [[], undefined]);
  assert.match(
    await run("set-node n1 --remove-kernel-argument qiuet"),
    /unchanged: n1\n.*no kernel argument qiuet/,
  );
  assert.match(await failure('set-node n1 --add-kernel-argument a="b'), /unmatched double quote/);
});

test("a group is renamed in its nodes, its children and its services, and the rollback undoes that", async (t) => {
  const { head, run, failure } = await rack(t);
  await run(
    "set-group compute --kernel-argument quiet --setting files./etc/key.content=hunter2 --setting files./etc/key.secret=true",
  );
  await run("add-group compute-2 --group compute");
  await head.withCore(async ({ inventory }) => {
    const after = { name: "web", nodes: "@compute,!@compute-2", port: 80, listen: "127.0.0.1:48213" };
    await storeFormer(inventory, { savedServices: [{ before: undefined, after }] }, [], {
      user: "ada",
      command: "test",
    });
  });
  const before = await run("export --secrets");
  const output = await run("rename-group compute batch");
  assert.match(output, /^~ group batch \(renamed from compute\)\n~ group compute-2\n/);
  assert.doesNotMatch(output, /next boot/);
  assert.equal(await run("export --secrets"), before.replaceAll(/compute(?!-)/g, "batch"));
  assert.match(await run("history"), /renamed group compute to batch/);
  assert.match(await failure("rename-group batch compute-2"), /already exists/);
  assert.match(await failure("rename-group batch all"), /reserved/);
  assert.match(await failure("remove-group batch --force"), /selects no node/);
  assert.match(await run("rollback 4 --dry-run"), /groups: batch -> compute/);
});

test("a group with members is removed in one command", async (t) => {
  const { head, run, nodes, failure } = await rack(t);
  await run("add-group debug --kernel-argument loglevel=7");
  await run("add-group child --group debug");
  await run("set-node n1 --add-group debug");
  assert.match(await failure("remove-group debug"), /remove-group debug --force/);
  assert.match(await run("remove-group debug --force"), /- group debug\n.*loglevel=7[^]*next boot: n1 /);
  assert.deepEqual((await nodes())["n1"]?.groups, ["compute"]);
  assert.equal((await head.json<GroupResponse>("show-group", "child")).groups, undefined);
});

test("several groups are removed in one change, or none is", async (t) => {
  const { run, nodes, failure } = await rack(t);
  await run("add-group a");
  await run("add-group b --group a");
  assert.match(await failure("remove-group a b compute"), /compute still has members/);
  assert.match(await failure("remove-group a b missing"), /there is no group missing/);
  assert.match(await run("remove-group a b --dry-run"), /- group a\n- group b\n/);
  await run("set-node n1 --add-group b");
  await run("remove-group a b compute --force");
  assert.deepEqual((await nodes())["n1"]?.groups, []);
  assert.doesNotMatch(await run("export"), /compute|^ +[ab]:/m);
});

test("a changed MTU option needs a boot of the nodes that get the new value", async (t) => {
  const { run } = await rack(t);
  assert.match(await run("set-node n2 --option interface-mtu=1400"), /next boot: n2 /);
  assert.match(await run("set-group compute --option interface-mtu=9000"), /next boot: n1 .*interface-mtu/);
});

test("boot0 is each node's boot NIC, unless it is declared as another", async (t) => {
  const { head, run, failure } = await rack(t);
  await run("set-group all --setting vlans.lab.parent=boot0 --setting vlans.lab.id=902");
  await head.run("set-group", "compute", "--setting", "interfaces.boot0.routes=10.8.0.0/16 via 10.9.0.254");
  await run("set-node n1 --setting interfaces.boot0.addresses=dhcp,172.19.0.3/16");
  await run("add-node n3 --serial X1");
  await run("add-node n4 --mac 52:54:00:00:00:04 --setting interfaces.boot0.pci=0000:03:00.0");
  const selectors = await head.withCore(({ directory }) =>
    directory.nodes().map((node) => {
      const { mac, pci } = effectiveSettings(node, directory).interfaces?.["boot0"] ?? {};
      return mac ?? pci;
    }),
  );
  assert.deepEqual(selectors, ["52:54:00:00:00:01", "52:54:00:00:00:02", undefined, "0000:03:00.0"]);
  assert.match(await failure("set-node n2 --setting interfaces.eth0.mtu=9000"), /use the name boot0/);
});

test("a range is renamed in its order, also onto its own names", async (t) => {
  const { run, nodes, failure } = await rack(t);
  assert.match(await run("set-node n[1-2] --rename n[2-3]"), /^~ n\[2-3\] \(renamed from n\[1-2\]\)\n/);
  assert.match(
    await run("set-node n[2-3] --rename n3,n2"),
    /~ n3 \(renamed from n2\)\n~ n2 \(renamed from n3\)/,
  );
  assert.deepEqual((await nodes())["n3"]?.macs, ["52:54:00:00:00:01"]);
  assert.match(await failure("set-node all --rename c[1-3]"), /one name for each node \(2\), found 3/);
});

test("a copy of a node has its values, but nothing that belongs to its machine", async (t) => {
  const { head, run, nodes, failure } = await rack(t);
  const settings = {
    root: "ram",
    interfaces: { lan0: { mac: "52:54:00:00:00:01", addresses: ["dhcp", "10.3.0.1/24"] } },
    bmc: { address: "10.9.9.1", system: "outlet-4", user: "admin", password: "hunter2" },
    files: { "/etc/key": { content: "hunter2", secret: true }, "/etc/motd": { content: "hello" } },
  };
  const n1 = { serial: "7XK4Q93", note: "slot 1", kernelArguments: ["quiet"], settings };
  await run(`apply --merge ${head.write("n1.yaml", JSON.stringify({ version: 1, nodes: { n1 } }))}`);
  assert.match(
    await run("add-node n3 --like n1 --mac 52:54:00:00:00:03 --add-kernel-argument debug"),
    /not copied.*interfaces.lan0.addresses.*bmc.address/,
  );
  const { n3 } = await nodes();
  assert.deepEqual(
    [n3?.groups, n3?.kernelArguments, n3?.serial, n3?.note],
    [["compute"], ["quiet", "debug"], undefined, undefined],
  );
  assert.deepEqual(n3?.settings, {
    root: "ram",
    interfaces: { lan0: { mac: "52:54:00:00:00:03", addresses: ["dhcp"] } },
    bmc: { user: "admin" },
    files: { "/etc/motd": { content: "hello" } },
  });
  await run("set-node n2 --setting disks.d.serial=X1");
  assert.match(await failure("add-node n4 --like n2"), /set or unset disks.d.serial/);
  assert.match(await run("add-node n4 --like n2 --setting disks.d.serial=X2"), /added: n4/);
});

test("a group is not renamed while the template of another node tests for it", async (t) => {
  const { head, run, failure } = await rack(t);
  await run("add-group gpu");
  mkdirSync(join(head.directory, "templates"));
  appendFileSync(head.config, `templates: ${join(head.directory, "templates")}\n`);
  head.write("templates/motd.hbs", '{{#if (inGroup "gpu")}}GPU{{/if}}\n');
  await run("set-node n1 --setting files./etc/motd.template=motd");
  assert.match(await failure("rename-group gpu accel"), /there is no group "gpu"/);
});
