import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, describe, it } from "node:test";
import { fc } from "../../../support/general/fast-check.ts";
import { importTexts } from "../../../support/inventory/importing.ts";
import { throwIfInvalid, readCluster } from "../../../../server/state/inventory/file/read-cluster.ts";
import { writeCluster } from "../../../../server/state/inventory/file/write-cluster.ts";
import { HistoryStore } from "../../../../server/state/store/history-store.ts";
import type { Described } from "../../../../server/state/inventory/former.ts";
import type { Inventory } from "../../../../server/state/inventory/inventory.ts";
import type { Site } from "../../../../server/state/inventory/change.ts";
import { AppError, formatError } from "../../../../server/base/lib/errors.ts";
import { parseIpv4, parseSubnet } from "../../../../server/base/lib/ipv4.ts";
import type { PlanResponse } from "../../../../server/state/model/responses/changes.ts";
import { generateSshHostKey } from "../../../../server/nodes/overlay/files/ssh-host-key.ts";
import { soundDescription } from "../../../support/inventory/descriptions.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const images = ["debian-13", "1.0", "a@1"];

const makeSshHostKey = () => generateSshHostKey("test");

function described(text: string): Described {
  const read: Described["read"] = async () => {
    const { description, errors, placed } = readCluster(text, "c.yaml");
    return {
      description,
      check: async (found) => throwIfInvalid("c.yaml", [...errors, ...found.map(placed)]),
    };
  };
  return { text, read };
}

async function exported(inventory: Pick<Inventory, "describe">, secrets = false): Promise<string> {
  return writeCluster(await inventory.describe(), { secrets });
}

async function open(context: TestContext, options: Parameters<typeof openInventory>[1] = {}) {
  const opened = await openInventory(temporaryDirectory(context), { images, makeSshHostKey, ...options });
  context.after(() => opened.database.close());
  return opened;
}

async function errorsOf(plan: Promise<unknown>): Promise<string[]> {
  const error: unknown = await plan.then(
    () => assert.fail("was accepted"),
    (refused: unknown) => refused,
  );
  assert.ok(error instanceof AppError, String(error));
  return error.errors.map(formatError);
}

function isEmpty({ groups, nodes, reboots }: PlanResponse): boolean {
  return groups.length === 0 && nodes.length === 0 && reboots.length === 0;
}

describe("a whole inventory", () => {
  it("exported, with its secrets or without, is planned without any difference, whatever is in it", async (t) => {
    const { inventory } = await open(t);
    await fc.assert(
      fc.property(soundDescription, fc.boolean(), async (description, secrets) => {
        const text = writeCluster(description, { secrets: true });
        await inventory.apply(described(text), { force: true });
        const again = await inventory.plan(described(await exported(inventory, secrets)));
        assert.ok(isEmpty(again), `${text}\n${JSON.stringify(again)}`);
      }),
      { numRuns: 30 },
    );
  });

  it("of the original cabinet is planned as sixteen nodes more, applied, and then no different", async (t) => {
    const text = readFileSync(join(import.meta.dirname, "../../../../vagrant/cabinet.yaml"), "utf8");
    const address = parseIpv4("10.77.0.1") ?? assert.fail();
    const subnet = parseSubnet("10.77.0.0/24") ?? assert.fail();
    const site: Site = { dhcp: { mode: "server" }, networks: [{ subnet, wire: "eth1", pools: [] }], address };
    const { inventory } = await open(t, { site });
    const plan = await inventory.plan(described(text));
    assert.deepEqual(
      plan.nodes.map(({ change }) => change),
      Array(16).fill("added"),
    );
    await inventory.apply(described(text), {});
    assert.ok(isEmpty(await inventory.plan(described(text))));
  });

  it("of Warewulf's, nodes with several network devices among them, is accepted as it is imported", async (t) => {
    const file = join(import.meta.dirname, "../../features/importers/fixtures/nodes.conf");
    const { description } = importTexts(readFileSync(file, "utf8"));
    const address = parseIpv4("10.0.0.1") ?? assert.fail();
    const subnet = parseSubnet("10.0.0.0/22") ?? assert.fail();
    const site: Site = { dhcp: { mode: "server" }, networks: [{ subnet, wire: "eth1", pools: [] }], address };
    const { inventory } = await open(t, { site, images: ["rockylinux-9", "rockylinux-9-gpu"] });
    const { nodes } = await inventory.plan(described(writeCluster(description, { secrets: false })));
    assert.equal(nodes.length, 3);
  });

  it("goes back to any earlier state, with its machine IDs and the latest host key of each machine", async (t) => {
    await fc.assert(
      fc.property(
        fc.array(soundDescription, { minLength: 2, maxLength: 5 }),
        fc.nat(),
        async (descriptions, pick) => {
          const { inventory, database } = await openInventory(temporaryDirectory(t), {
            images,
            makeSshHostKey,
          });
          const states = new Map([[0, await inventory.describe()]]);
          for (const description of descriptions) {
            const { number } = await inventory.apply(
              described(writeCluster(description, { secrets: true })),
              { force: true },
            );
            if (number !== undefined) states.set(number, await inventory.describe());
          }
          const to = [...states.keys()][pick % states.size] ?? 0;
          await inventory.rollback({ to, force: true });
          const all = [...states.values()].flatMap(({ nodes }) => nodes);
          const keys = new Map(all.map(({ machineId, sshHostKey }) => [machineId, sshHostKey]));
          const state = states.get(to);
          const nodes = state.nodes.map((node) => ({ ...node, sshHostKey: keys.get(node.machineId) }));
          assert.equal(await exported(inventory, true), writeCluster({ ...state, nodes }, { secrets: true }));
          await database.close();
        },
      ),
      { numRuns: 10 },
    );
  });
});

const small = `version: 1
groups:
  compute: {image: debian-13, settings: {files: {/etc/key: {content: hush, secret: true}}}}
nodes:
  n[1-3]: {macs: [52:54:00:00:00:01+], ip: 10.0.1.11+, groups: [compute]}
  n9: {macs: [52:54:00:00:00:09], ip: 10.0.1.19}
`;

describe("a plan", () => {
  it("shows each value before and after, and who takes it over only by a boot, through a group too", async (t) => {
    const { inventory } = await open(t, { up: ["n2"] });
    await inventory.apply(described(small), {});
    const text = small.replace("image: debian-13", "image: a@1").replace("10.0.1.19", "10.0.1.20");
    const { groups, nodes, reboots } = await inventory.plan(described(text));
    assert.deepEqual(groups, [
      { name: "compute", change: "changed", values: [{ path: "image", before: "debian-13", after: "a@1" }] },
    ]);
    assert.deepEqual(nodes, [
      { name: "n9", change: "changed", values: [{ path: "ip", before: "10.0.1.19", after: "10.0.1.20" }] },
    ]);
    assert.deepEqual(reboots, [
      { node: "n1", up: false, because: ["image"] },
      { node: "n2", up: true, because: ["image"] },
      { node: "n3", up: false, because: ["image"] },
      { node: "n9", up: false, because: ["ip"] },
    ]);
  });

  it("never shows the text of a secret file, in the history neither, and finds it changed all the same", async (t) => {
    const { inventory, database } = await open(t);
    await inventory.apply(described(small), {});
    const text = small.replace("hush", "whisper");
    const plan = await inventory.plan(described(text));
    assert.deepEqual(plan.groups[0]?.values, [
      { path: "settings.files./etc/key.content", before: "(secret)", after: "(secret)" },
    ]);
    await inventory.apply(described(text), {});
    assert.doesNotMatch(JSON.stringify([plan, await new HistoryStore(database).list(10)]), /hush|whisper/);
    assert.doesNotMatch(await exported(inventory), /whisper/);
    assert.match(await exported(inventory, true), /whisper/);
  });

  it("takes a node of another name with the port of one that is gone for the same machine", async (t) => {
    const { inventory, directory } = await open(t);
    await inventory.apply(described(small), {});
    const before = directory.byName("n9");
    const { nodes } = await inventory.apply(described(small.replace("n9:", "login:")), {});
    assert.deepEqual(nodes, [{ name: "login", change: "changed", renamedFrom: "n9", values: [] }]);
    assert.deepEqual(directory.byName("login"), { ...before, name: "login" });
  });

  it("lets nodes change places, names and ports and addresses at once", async (t) => {
    const { inventory, directory } = await open(t);
    await inventory.apply(described(small), {});
    const text = `version: 1
nodes:
  n1: {macs: [52:54:00:00:00:02], ip: 10.0.1.12}
  n2: {macs: [52:54:00:00:00:01], ip: 10.0.1.11}
`;
    await inventory.apply(described(text), { force: true });
    assert.deepEqual(
      directory.nodes().map(({ name, macs, ip, groups }) => [name, macs[0], ip, groups]),
      [
        ["n1", "52:54:00:00:00:02", "10.0.1.12", []],
        ["n2", "52:54:00:00:00:01", "10.0.1.11", []],
      ],
    );
    assert.equal(directory.group("compute"), undefined);
  });

  it("is refused whole, with every error at its line and column, for values that only the inventory knows to be wrong", async (t) => {
    const { inventory } = await open(t);
    await inventory.apply(described(small), {});
    const before = await exported(inventory, true);
    const text = `version: 1
groups:
  a: {groups: [b], image: none-such}
  b: {groups: [a], settings: {bonds: {bond0: {ports: [eth0]}}}}
nodes:
  n[1-3]: {macs: [52:54:00:00:00:01+], ip: 10.0.1.199+, groups: [b, nowhere]}
  n4: {macs: [52:54:00:00:00:02], ip: 10.0.9.1, kernelArguments: ["a b"]}
`;
    const errors = await errorsOf(inventory.apply(described(text), { force: true }));
    for (const expected of [
      /^c\.yaml:3:7: groups\.a\.groups: inherits from itself: a > b > a$/,
      /^c\.yaml:3:20: groups\.a\.image: there is no image none-such/,
      /^c\.yaml:4:\d+: groups\.b\.settings\.bonds/,
      /^c\.yaml:6:40: nodes\.n\[1-3\]\.ip: n2: 10\.0\.1\.200 is in the DHCP pool/,
      /^c\.yaml:6:\d+: nodes\.n\[1-3\]\.groups: n1: there is no group nowhere$/,
      /^c\.yaml:7:\d+: nodes\.n4\.macs\.0: MAC 52:54:00:00:00:02 is already used by n2$/,
      /^c\.yaml:7:\d+: nodes\.n4\.ip: 10\.0\.9\.1 is not a host address/,
      /^c\.yaml:7:\d+: nodes\.n4\.kernelArguments: /,
    ])
      assert.ok(
        errors.some((error) => expected.test(error)),
        `${expected}\n${errors.join("\n")}`,
      );
    assert.equal(await exported(inventory, true), before);
  });

  it("is refused where an entry with its machine id was copied for another node", async (t) => {
    const { inventory } = await open(t);
    await inventory.apply(described(small), {});
    const text = await exported(inventory, true);
    const machineId = /n9:.*?machineId: (?<id>"?\w+"?)/s.exec(text)?.groups?.["id"] ?? assert.fail(text);
    const copy = `  n10: {macs: [52:54:00:00:00:10], ip: 10.0.1.20, machineId: ${machineId}}\n`;
    assert.match(
      (await errorsOf(inventory.plan(described(text + copy)))).join("\n"),
      /n10\.machineId: machine id \w+ is already used by n9$/,
    );
  });

  it("tells of files that cannot be made, at the place that says them", async (t) => {
    const { inventory } = await open(t, {
      renderErrors: async (nodes) => [
        {
          path: ["group", "compute", "settings", "files", "/etc/key"],
          message: `motd.hbs:2 (${nodes.length} nodes)`,
        },
      ],
    });
    assert.deepEqual(
      await errorsOf(inventory.plan(described(small.replace("content: hush", "template: motd")))),
      ["c.yaml:3:50: groups.compute.settings.files./etc/key: motd.hbs:2 (3 nodes)"],
    );
  });
});

describe("applying", () => {
  it("removes no node that is up, and nothing else then, unless forced", async (t) => {
    const { inventory, directory } = await open(t, { up: ["n2"] });
    await inventory.apply(described(small), {});
    const text = "version: 1\nnodes: {n9: {macs: [52:54:00:00:00:09], ip: 10.0.1.19}}\n";
    assert.deepEqual((await inventory.plan(described(text))).protected, ["n2"]);
    await assert.rejects(inventory.apply(described(text), {}), { code: "conflict", message: /n2$/ });
    assert.equal(directory.nodes().length, 4);
    await inventory.apply(described(text), { force: true });
    assert.deepEqual(
      directory.nodes().map(({ name }) => name),
      ["n9"],
    );
  });

  it("carries out the plan that was shown, and no other", async (t) => {
    const { inventory } = await open(t);
    const { hash } = await inventory.plan(described(small));
    await assert.rejects(inventory.apply(described(`${small}\n`), { plan: hash }), { code: "conflict" });
    await inventory.setGroup({ name: "compute", kernelArguments: ["quiet"] });
    await assert.rejects(inventory.apply(described(small), { plan: hash }), { code: "conflict" });
    const again = await inventory.plan(described(small));
    assert.equal((await inventory.apply(described(small), { plan: again.hash })).applied, true);
  });

  it("sees who has come up since the plan was shown", async (t) => {
    const up: string[] = [];
    const { inventory } = await open(t, { up });
    await inventory.apply(described(small), {});
    const text = "version: 1\n";
    const { hash } = await inventory.plan(described(text));
    up.push("n1");
    await assert.rejects(inventory.apply(described(text), { plan: hash }), {
      code: "conflict",
      message: /n1$/,
    });
  });

  it("of what is so already changes and records nothing", async (t) => {
    const { inventory, database } = await open(t);
    await inventory.apply(described(small), {});
    const answer = await inventory.apply(described(small), {});
    assert.deepEqual([answer.applied, answer.number], [false, undefined]);
    assert.equal((await new HistoryStore(database).list(10)).length, 1);
  });
});

describe("the history", () => {
  const by = { user: "eve", command: "set-node" };

  it("has every change of every command: who, by what, which", async (t) => {
    const { inventory, database } = await open(t);
    await inventory.addNodes({ range: "n[1-2]", ip: "10.0.1.11+" }, { user: "ada", command: "add-node" });
    await inventory.setNodes({ range: "n1", image: "a@1" }, by);
    await inventory.addGroup({ name: "gpu" }, by);
    await inventory.setGroup({ name: "gpu", kernelArguments: ["quiet"] }, by);
    await inventory.removeGroup({ name: "gpu" }, by);
    await inventory.removeNodes({ range: "n2" }, by);
    await inventory.setNodes({ range: "n1", image: "a@1", dryRun: true }, by);
    await inventory.rollback({ to: 1 }, by);
    const changes = await new HistoryStore(database).list(100);
    assert.deepEqual(
      changes.map(({ number, user, summary }) => [number, user, summary]),
      [
        [7, "eve", "added n2, changed n1"],
        [6, "eve", "removed n2"],
        [5, "eve", "removed group gpu"],
        [4, "eve", "changed group gpu"],
        [3, "eve", "added group gpu"],
        [2, "eve", "changed n1"],
        [1, "ada", "added n[1-2]"],
      ],
    );
    assert.deepEqual(changes[5]?.lines, [
      "~ n1",
      "    image: none -> a@1",
      "takes effect at next boot: n1 (image)",
    ]);
  });

  it("takes away the text that a node has got for a secret file of its group's", async (t) => {
    const { inventory, directory } = await open(t);
    await inventory.apply(described(small), {});
    await inventory.setNodes({ range: "n1", settings: ["files./etc/key.mode=0600"] }, by);
    await inventory.setNodes({ range: "n1", settings: ["files./etc/key.content=whisper"] }, by);
    await inventory.rollback({ to: 2 }, by);
    assert.deepEqual(directory.byName("n1")?.settings, { files: { "/etc/key": { mode: "0600" } } });
  });

  it("is bounded, and says which states it still has", async (t) => {
    const { inventory, database, directory } = await open(t, {
      historyLimits: { changes: 3, bytes: 1_000_000 },
    });
    for (let at = 1; at <= 5; at += 1) await inventory.addNodes({ range: `n${at}` }, by);
    const history = new HistoryStore(database);
    assert.deepEqual(
      (await history.list(100)).map(({ number }) => number),
      [5, 4, 3],
    );
    await assert.rejects(inventory.rollback({ to: 1, force: true }), {
      code: "not-found",
      message: /the history covers 2 to 5/,
    });
    await assert.rejects(inventory.rollback({ to: 6, force: true }), { code: "not-found" });
    await inventory.rollback({ to: 2, force: true });
    assert.deepEqual(
      directory.nodes().map(({ name }) => name),
      ["n1", "n2"],
    );
  });

  it("is bounded in bytes, and keeps the newest change however large it is", async (t) => {
    const { inventory, database } = await open(t, { historyLimits: { changes: 100, bytes: 200 } });
    for (let at = 1; at <= 5; at += 1) await inventory.addNodes({ range: `n${at}` }, by);
    await inventory.removeNodes({ range: "all" }, by);
    assert.deepEqual(
      (await new HistoryStore(database).list(100)).map(({ number }) => number),
      [6],
    );
  });

  it("follows a node over another name, and gives a removed one its keys again", async (t) => {
    const { inventory, directory, database } = await open(t);
    await inventory.addNodes({ range: "n1", macs: ["52:54:00:00:00:01"] }, by);
    const before = await exported(inventory, true);
    await inventory.setNodes({ range: "n1", rename: "login" }, by);
    await inventory.removeNodes({ range: "login" }, by);
    await inventory.addNodes({ range: "n1", macs: ["52:54:00:00:00:02"] }, by);
    await inventory.rollback({ to: 1, force: true }, by);
    assert.equal(await exported(inventory, true), before);
    assert.equal(directory.count(), 1);
    // The database has the same, as the next head will read it.
    const rows = await database.db.selectFrom("nodes").select(["name", "machine_id"]).execute();
    assert.deepEqual(
      rows.map(({ name }) => name),
      ["n1"],
    );
  });
});
