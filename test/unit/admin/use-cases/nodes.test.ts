import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { AppError, type ValidationError } from "../../../../server/base/lib/errors.ts";
import {
  addNodesSchema,
  groupSchema,
  updateNodesSchema,
} from "../../../../server/state/model/change-requests.ts";
import { openInventory, testAuthor } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Opens the services. Requests pass through their schemas, as they do in the API. */
async function open(t: TestContext, options: Parameters<typeof openInventory>[1] = {}) {
  const { useCases, inventory, directory, database } = await openInventory(temporaryDirectory(t), options);
  t.after(() => database.close());
  return {
    useCases,
    directory,
    commands: inventory,
    add: (request: object) => useCases.nodes.add(addNodesSchema.parse(request), testAuthor),
    update: (request: object) => useCases.nodes.update(updateNodesSchema.parse(request), testAuthor),
    updateGroup: (request: object) => useCases.groups.update(groupSchema.parse(request), testAuthor),
  };
}

async function errorsOf(change: Promise<unknown>): Promise<readonly ValidationError[]> {
  const error: unknown = await change.then(
    () => assert.fail("was accepted"),
    (reason: unknown) => reason,
  );
  assert.ok(error instanceof AppError, String(error));
  return error.errors;
}

test("adds nodes from typed values and returns what each node got", async (t) => {
  const { add, directory } = await open(t);
  const { changes } = await add({
    range: "n[1-2]",
    macs: [{ start: "52-54-00-00-00-FF" }],
    relayPort: { start: "737731/6531" },
    options: [{ code: 42, hex: "0a000101" }],
    settings: { root: "ram", files: { "/etc/key": { content: "hunter2" } } },
  });
  assert.deepEqual(changes[1], {
    name: "n2",
    change: "added",
    values: [
      { path: "ip", after: "10.0.1.3" },
      { path: "macs", after: ["52:54:00:00:01:00"] },
      { path: "relayPort", after: "sw1/e2" },
      { path: "options.ntp-servers", after: "10.0.1.1" },
      { path: "settings.root", after: "ram" },
      { path: "settings.files./etc/key.content", after: "(secret)" },
    ],
  });
  assert.equal(directory.byName("n2")?.settings?.files?.["/etc/key"]?.content, "hunter2");
});

test("null unsets a field, an absent field stays, and edits apply after the settings object", async (t) => {
  const { add, update, directory } = await open(t);
  await add({ range: "n1", image: "debian-13", loader: "grub", settings: { root: "ram" } });
  const { changes } = await update({
    range: "n1",
    image: null,
    settings: { services: { "a.service": "on" } },
    settingEdits: [{ op: "set", path: ["services", "a.service"], value: "off" }],
  });
  assert.deepEqual(changes[0]?.values, [
    { path: "image", before: "debian-13" },
    { path: "settings.root", before: "ram" },
    { path: "settings.services.a.service", after: "off" },
  ]);
  await update({ range: "n1", settings: null });
  const node = directory.byName("n1");
  assert.deepEqual([node?.image, node?.loader, node?.settings], [undefined, "grub", undefined]);
});

test("reports all errors at once, each at its field", async (t) => {
  const { add, directory } = await open(t);
  await add({ range: "n1", macs: [["52:54:00:00:00:01"]] });
  const errors = await errorsOf(
    add({
      range: "n[2-3]",
      macs: [{ start: "52:54:00:00:00:01" }, ["52:54:00:00:01:01"]],
      ip: { start: "10.0.1.199" },
      groups: ["gpu"],
      image: "arch",
      options: [
        { code: 51, hex: "00000001" },
        { code: 42, hex: "01" },
        { code: 224, hex: "01" },
        { code: 224, hex: "02" },
      ],
      settingEdits: [
        { op: "unset", path: ["nothing"] },
        { op: "set", path: ["root"], value: "tape" },
      ],
    }),
  );
  assert.deepEqual(
    errors.map(({ path }) => path.join(" ")),
    [
      "macs 1",
      "groups",
      "options 0",
      "options 1",
      "options 3",
      "image",
      "settingEdits 0 path",
      "settings root",
      "node n3 ip",
      "node n2 macs 0",
    ],
  );
  assert.equal(errors[0]?.message, "one value for 2 nodes; use a sequence from 52:54:00:00:01:01");
  assert.equal(directory.count(), 1);
});

test("an error in inherited settings is located at the group that sets the value", async (t) => {
  const { add, updateGroup } = await open(t);
  await add({ range: "n[1-2]", groups: ["compute"] });
  const [error] = await errorsOf(updateGroup({ name: "compute", settings: { vlans: { v1: { id: 7 } } } }));
  assert.deepEqual(error?.path, ["group", "compute", "settings", "vlans", "v1"]);
  assert.match(error.message, /\(n\[1-2\]\)$/);
});

test("the schemas reject the text notation of flags", () => {
  for (const fields of [
    { macs: ["52:54:00:00:00:01+"] },
    { macs: [["52:54:00:00:00:01+"]] },
    { ip: "10.0.1.1" },
    { loader: "" },
    { relayPort: ["sw1/e1"] },
    { options: ["ntp-servers=10.0.1.1"] },
    { settings: ["root=ram"] },
    { settingEdits: [{ op: "unset", path: [] }] },
  ])
    assert.equal(addNodesSchema.safeParse({ range: "n1", ...fields }).success, false, JSON.stringify(fields));
});

test("advice names a flag only after the flag adapter", async (t) => {
  const { add, useCases, commands } = await open(t, { up: ["n1"] });
  await add({ range: "n1", groups: ["compute"] });
  const typed = await useCases.nodes.remove({ range: "n1" }, testAuthor);
  assert.equal(typed.failed[0]?.message, "is up: shut it down first, or force the removal");
  const { failed } = await commands.removeNodes({ range: "n1" });
  assert.equal(failed[0]?.message, "is up: shut it down first, or use --force");
  await assert.rejects(commands.rollback({ to: 0 }), { hint: "shut them down first, or use --force" });
  await assert.rejects(commands.removeGroup({ name: "compute" }), {
    hint: "provision remove-group compute --force, which also takes its members out of it",
  });
  await commands.addGroup({ name: "rack" });
  await commands.addGroup({ name: "gpu", groups: ["rack"] });
  await assert.rejects(commands.removeGroup({ name: "rack" }), {
    hint: "provision set-group gpu --remove-group …, or add --force",
  });
  const [error] = await errorsOf(
    commands.setNodes({ range: "n1", settings: ["interfaces.eth0.mac=52:54:00:00:00:09"] }),
  );
  assert.match(error?.message ?? "", /add it with --add-mac$/);
});
