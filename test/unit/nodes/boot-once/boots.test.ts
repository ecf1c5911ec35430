import assert from "node:assert/strict";
import { readdirSync, rmSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createTftpFiles } from "../../../../server/netboot/boot/tftp-files.ts";
import { ownSystemRefusal } from "../../../../server/nodes/power/own-system.ts";
import { programFormat } from "../../../../server/state/model/program-format.ts";
import { recoveryScene } from "../../../support/nodes/recovery-scene.ts";
import { bootOnceScene, programBytes, urlIn } from "./scene.ts";

const normalBoot = /is booting debian-13/;

test("a loader may retry until it requests the start, and the next boot is a normal one", async (t) => {
  const { core, node, run, installer, get, script, state } = await bootOnceScene(t);
  await run("boot-once", "n1", ...installer, "--yes");
  const first = await script();
  assert.match(first, /initrd=initrd0 BOOTIF=01-52-54-00-00-00-01 url=http:\/\/10\.9\.0\.1\S+\/answer \|\|/);
  assert.deepEqual(Buffer.from(await (await get(urlIn(first, "0"))).arrayBuffer()), programBytes());
  assert.equal(await (await get(urlIn(first, "1"))).text(), "INITRD");
  assert.equal((await get(urlIn(first, "1").replace(/1$/, "2"))).status, 404);
  assert.equal((await get(urlIn(first, "start"), node.ip, "HEAD")).status, 200);
  assert.equal(await script(), first);
  assert.equal(await state(), "pending");

  assert.equal((await get(urlIn(first, "start"))).status, 200);
  await core.nodeTables.load();
  assert.equal(await state(), "started");
  assert.equal(core.bootQueue.isLoading(node), false);
  assert.match(await run("why", "n1").catch(String), /n1 started the one-time boot of linux/);

  assert.match(await script(), normalBoot);
  assert.equal(await state(), "ended");
  assert.equal((await get(urlIn(first, "start"))).status, 404);
  assert.match(await run("boot-once", "--list"), /^n1 +ended +linux +started .*booted again/m);
});

test("only the node gets the answer file, and only for an hour after the start", async (t) => {
  const { core, run, installer, get, script } = await bootOnceScene(t);
  await run("boot-once", "n[1-2]", ...installer, "--yes");
  const other = core.directory.byName("n2")?.ip;
  assert.doesNotMatch(await script(other), /once/);
  const text = await script();
  const answer = urlIn(text, "answer");
  assert.equal((await get(answer)).status, 404);
  assert.equal((await get(urlIn(text, "start"), other)).status, 403);
  await get(urlIn(text, "start"));
  assert.equal((await get(answer, other)).status, 403);
  assert.equal(await (await get(answer)).text(), "host n1 hash $6$secret\n");
  const shown = [await run("boot-once", "--list", "--json"), await run("show-node", "n1", "--json")];
  assert.doesNotMatch(shown.join("") + (await run("history")), /\$6\$secret|once\//);
  assert.match(await run("events", "n1"), /fetched the answer file preseed\.cfg/);
  const later = Date.now() + 3_600_001;
  t.mock.method(Date, "now", () => later);
  assert.equal((await get(answer)).status, 404);
});

test("an order keeps its uploads if the clock of the file system differs from the head's", async (t) => {
  const { run, installer, state } = await bootOnceScene(t);
  const later = Date.now() + 2 * 3_600_000;
  t.mock.method(Date, "now", () => later);
  await run("boot-once", "n1", ...installer, "--yes");
  assert.equal(await state(), "pending");
});

test("a running node's users cannot use up its order, and a fast reboot goes through the firmware", async (t) => {
  const { core, node, run, kernel, get, script, state } = await bootOnceScene(t);
  await run("boot-once", "n1", ...kernel, "--yes");
  const start = urlIn(await script(), "start");
  const mac = node.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "up", mac, atMs: Date.now() });
  assert.match(await script(), /still sending reports/);
  assert.equal((await get(start)).status, 403);
  assert.equal(await state(), "pending");
  const refusal = { kind: "refused", reason: "a one-time boot is pending" };
  assert.deepEqual(core.bootScripts.beginKexec(node, mac, "amd64"), refusal);
});

test("a node with boot=local boots its disk after the installer, and after a cancellation", async (t) => {
  const { run, kernel, get, script } = await bootOnceScene(t);
  await run("set-node", "n1", "--setting", "boot=local");
  await run("boot-once", "n1", ...kernel, "--yes");
  await get(urlIn(await script(), "start"));
  assert.match(await script(), /booting from its local disk/);
  await run("boot-once", "n1", ...kernel, "--yes");
  const start = urlIn(await script(), "start");
  assert.match(await run("boot-once", "n[1-2]", "--cancel"), /^cancelled: n1\nunchanged: n2$/m);
  assert.equal((await get(start)).status, 404);
  assert.match(await script(), /booting from its local disk/);
});

test("GRUB boots from the response to the start, and PXELINUX starts with its last file", async (t) => {
  const { core, node, run, kernel, installer, file, state } = await bootOnceScene(t);
  const tftp = createTftpFiles<string>({
    ...core,
    firmwareOf: () => undefined,
    openImageFile: async (path: string) => path,
    fromBytes: String,
  } as never);
  const open = async (path: string): Promise<string> => (await tftp.open(path, node.ip)) ?? "";
  await run(
    "boot-once",
    "n1",
    "--efi",
    file("tool.efi", programBytes()),
    "--kernel-argument",
    "a;$b",
    "--yes",
  );
  const grub = await open("boot/52-54-00-00-00-01/script.grub");
  assert.match(grub, /^if chainloader \(tftp,10\.9\.0\.1\)\S+\/0 'a;\$b'; then\n {2}source \S+\/start\nfi$/m);
  assert.equal(await open(urlIn(grub, "start")), "boot\n");
  assert.equal(await open(urlIn(grub, "start")), "boot\n", "TFTP may repeat a request");

  await run("boot-once", "n1", ...installer, "--yes");
  const pxelinux = await open("pxelinux.cfg/01-52-54-00-00-00-01");
  assert.match(
    pxelinux,
    /^LINUX tftp:\S+\/0\nINITRD tftp:\S+\/1,tftp:\S+\/last\nAPPEND BOOTIF=\S+ url=http:/m,
  );
  assert.notEqual(await open(urlIn(pxelinux, "0")), await open(urlIn(pxelinux, "1")));
  assert.equal(await state(), "pending");
  assert.match(await open(urlIn(pxelinux, "last")), /^\0{512}$/);
  assert.equal(await state(), "started");

  await run("boot-once", "n1", ...kernel, "--yes");
  const alone = await open("pxelinux.cfg/01-52-54-00-00-00-01");
  assert.match(alone, /^LINUX tftp:\S+\/last\nLABEL again$/m);
  assert.match(await open(urlIn(alone, "last")), /boot-once\/[0-9a-f]{64}$/);
  assert.equal(await state(), "started");
});

test("an order that cannot start fails with the cause, and the node then boots normally", async (t) => {
  const { core, run, kernel, file, script, state, powerOn } = await bootOnceScene(t);
  const fails = async (flags: string[], disturb: () => unknown, cause: RegExp): Promise<void> => {
    await run("boot-once", "n1", ...flags, "--yes");
    await disturb();
    assert.match(await script(), cause);
    assert.equal(await state(), "failed");
    assert.match(await script(), normalBoot);
    assert.match((await core.useCases.diagnose.why("n1")).findings.join("\n"), cause);
  };
  await fails(["--efi", file("tool.efi", programBytes())], () => powerOn("bios"), /BIOS, which cannot start/);
  const retry = async (): Promise<void> => {
    for (let count = 0; count < 5; count += 1) urlIn(await script(), "start");
  };
  await fails(kernel, retry, /could not load the files in 5 attempts/);
  const lose = (): void => rmSync(join(core.config.stateDirectory, "boot-once"), { recursive: true });
  await fails(kernel, lose, /its files are not on this head/);
  await run("set-node", "n1", "--add-mac", "52:54:00:00:00:09");
  await fails(kernel, () => run("set-node", "n1", "--mac", "52:54:00:00:00:01"), /identifier .* has changed/);
});

test("an answer file is removed with its order, and an upload an hour after its last use", async (t) => {
  const { core, run, installer } = await bootOnceScene(t);
  const directory = join(core.config.stateDirectory, "boot-once");
  await run("boot-once", "n[1-2]", ...installer, "--yes");
  assert.equal(readdirSync(directory).length, 4);
  await run("boot-once", "n1", "--cancel");
  for (const name of readdirSync(directory)) utimesSync(join(directory, name), 1, 1);
  await core.useCases.bootOnce.sweep();
  assert.equal(readdirSync(directory).length, 3);
  await run("remove-node", "n2");
  await core.useCases.bootOnce.sweep();
  assert.deepEqual(readdirSync(directory), []);
});

test("neither recovery nor Slurm's power saving resets the program, even after a restart of the head", async (t) => {
  const before = await recoveryScene(t, 3);
  const { core } = before;
  const node = core.directory.byName("n1") ?? assert.fail();
  const program = { name: "memtest", sha256: "0".repeat(64) };
  const order = { id: "1", state: "pending", program, initrds: [], format: programFormat(programBytes()) };
  await core.oneTimeOrders.replace([[node.id, { ...order, orderedAtMs: Date.now() }]]);
  before.lose("n1", "n2");
  await core.oneTimeBoots.open({ id: "1", file: "start" }, node.ip);
  const head = await before.restart();
  const switched = await head.pass(1800);
  assert.ok(switched.includes("n2 off"));
  assert.deepEqual(
    switched.filter((request) => request.startsWith("n1")),
    [],
  );
  assert.match(ownSystemRefusal(head.core, "n1")?.error ?? "", /one-time boot/);
  assert.equal(ownSystemRefusal(head.core, "n2"), undefined);
  assert.equal((await head.core.useCases.rack.node("n1")).label, "one-time boot");
});

test("cloud-init finds its files below the answer file's URL", async (t) => {
  const { core, run, installer, get, script } = await bootOnceScene(t);
  await run("boot-once", "n1", ...installer, "--kernel-argument", "ds=nocloud;s={{answerUrl}}/", "--yes");
  // GRUB would end the command at a bare semicolon.
  assert.match(
    await (await get("/boot/52-54-00-00-00-01/script.grub")).text(),
    /'ds=nocloud;s=\S+\/answer\/'/,
  );
  const text = await script();
  const answer = urlIn(text, "answer");
  assert.equal((await get(`${answer}/user-data`)).status, 404);
  await get(urlIn(text, "start"));
  assert.equal(await (await get(`${answer}/user-data`)).text(), "host n1 hash $6$secret\n");
  assert.match(await (await get(`${answer}/meta-data`)).text(), /^instance-id: \S+\n$/);
  assert.equal(await (await get(`${answer}/vendor-data`)).text(), "");
  assert.equal((await get(`${answer}/user-data`, core.directory.byName("n2")?.ip)).status, 403);
});
