import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { diskFaults } from "../../../server/boot/head-faults.ts";
import { openBootRack } from "../../support/boot-rack.ts";

const squashfs = Buffer.from("hsqs".repeat(5000));

/** n1 has its root in memory by its group; n2 by NFS, of the same image. */
async function openRack(t: Parameters<typeof openBootRack>[0]) {
  const rack = await openBootRack(t);
  t.after(rack.close);
  const file = join(rack.files, "rootfs.squashfs");
  writeFileSync(file, squashfs);
  rack.images.set("debian-13", { ...rack.image, squashfs: file, squashfsBytes: squashfs.length });
  await rack.inventory.addNodes({ range: "n2", macs: ["52:54:00:00:00:02"], ip: "10.0.1.12" });
  await rack.inventory.addGroup({ name: "fast" });
  await rack.inventory.setNodes({ range: "n1", groups: ["fast"] });
  const fast = rack.directory.group("fast");
  assert.ok(fast);
  rack.directory.applyGroups([{ ...fast, settings: { root: "ram" } }]);
  return rack;
}

const rootOf = (script: string): string | undefined => / root=(\S+)/.exec(script)?.[1];

test("nodes of one image have their roots in memory or by NFS, each as its settings say", async (t) => {
  const rack = await openRack(t);
  const script = await (await fetch(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`)).text();
  const other = await (await fetch(`${rack.base}/boot/52-54-00-00-00-02/script.ipxe`)).text();
  const url = `${rack.base}/boot/52-54-00-00-00-01/debian-13/20260101-00000000/root.squashfs`;
  assert.equal(rootOf(script), `ram:${url}`);
  assert.match(rootOf(other) ?? "", /^nfs4:10\.0\.1\.1:/);

  const whole = await fetch(url);
  assert.ok(Buffer.from(await whole.arrayBuffer()).equals(squashfs));
  const etag = whole.headers.get("etag") ?? "";
  const range = await fetch(url, { headers: { range: "bytes=19990-", "if-range": etag } });
  assert.equal(range.status, 206);
  assert.equal(await range.text(), "qshsqshsqs".slice(-10));
  await rack.tracker.flush();
  const boot = rack.tracker.lastBootOf(rack.node);
  const events = await rack.store.eventsOfBoot(boot?.id ?? 0);
  assert.deepEqual(
    events.map(({ event }) => event.kind),
    ["script", "image", "image"],
  );
  assert.equal(rack.tracker.stateOf(rack.node).phase, "script", "a download is no step of a boot");
});

test("the turn of a node with its root in memory lasts until it has all of it", async (t) => {
  const rack = await openRack(t);
  const take = async (url: string): Promise<void> => void (await (await fetch(url)).arrayBuffer());
  const scriptOf = async (mac: string): Promise<string> =>
    await (await fetch(`${rack.base}/boot/${mac}/script.ipxe`)).text();
  const urlsOf = (script: string): string[] =>
    [...script.matchAll(/http:\S+\/(?:vmlinuz|kernel|initrd|overlay)\b/g)].map(([url]) => url);
  const loading = async (count: number): Promise<void> => {
    // The server knows that the last byte is out a moment after the client has it.
    for (let tries = 0; rack.desk.counters().loading !== count && tries < 200; tries += 1)
      await new Promise((resolve) => setTimeout(resolve, 5));
    assert.equal(rack.desk.counters().loading, count);
  };
  const inMemory = await scriptOf("52-54-00-00-00-01");
  const byNfs = await scriptOf("52-54-00-00-00-02");
  for (const url of [...urlsOf(inMemory), ...urlsOf(byNfs)]) await take(url);
  await loading(1);
  await take(rootOf(inMemory)?.slice("ram:".length) ?? "");
  await loading(0);
});

test("a root in memory is given to nodes alone, and by no other name", async (t) => {
  const rack = await openRack(t);
  const place = "debian-13/20260101-00000000";
  const statusOf = async (path: string): Promise<number> => (await fetch(`${rack.base}/boot/${path}`)).status;
  assert.equal(await statusOf(`52-54-00-00-00-99/${place}/root.squashfs`), 404, "a stranger");
  assert.equal(await statusOf("52-54-00-00-00-01/debian-13/20260101-0000000f/root.squashfs"), 404);
  assert.equal(await statusOf(`52-54-00-00-00-01/${place}/manifest.json`), 404);
  assert.equal(await statusOf(`52-54-00-00-00-01/%2e%2e%2fdebian-13/20260101-00000000/root.squashfs`), 404);
});

test("an image without a squashfs is not booted into memory, and the reason is told", async (t) => {
  const rack = await openRack(t);
  rack.images.set("debian-13", rack.image);
  const script = await (await fetch(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`)).text();
  assert.match(script, /on the head, run: provision build-image debian-13/);
  const node = rack.directory.byName("n1");
  assert.ok(node);
  const [fault] = diskFaults(rack.desk.planOf(node), [], "ipxe");
  assert.match(fault?.message ?? "", /without the squashfs file/);
  const other = await (await fetch(`${rack.base}/boot/52-54-00-00-00-02/script.ipxe`)).text();
  assert.match(rootOf(other) ?? "", /^nfs4:/, "by NFS it boots");
});
