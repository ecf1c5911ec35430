// These mishaps lie outside the campaign's generator. A link names the public report that describes one.
import assert from "node:assert/strict";
import { closeSync, openSync, writeSync } from "node:fs";
import { test } from "node:test";
import { RaidNode, type Shape } from "../../support/raid-campaign/raid-node.ts";
import { SyncedData } from "../../support/raid-campaign/synced-data.ts";
import { seededRandom } from "../../support/general/seed.ts";
import { type GuestDisk, StorageGuest } from "../../support/storage/storage-guest.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const mebibyte = 2 ** 20;

async function withData(node: RaidNode) {
  const data = new SyncedData(node.guest, seededRandom());
  await data.create(10 * mebibyte);
  return async function expectIntact(state: string): Promise<void> {
    await node.runAgent();
    assert.deepEqual(await data.read(), { unreadable: 0, wrong: 0 }, await node.errors());
    assert.ok(await data.write(8));
    assert.equal((await node.guest.call("report")).arrays[0].state, state, await node.errors());
  };
}

async function installed(t, guest: StorageGuest, shape: Shape) {
  const node = new RaidNode(guest, shape, (line) => t.diagnostic(line));
  const disks = await node.install();
  return { node, disks, expectIntact: await withData(node) };
}

function overwrite(guest: StorageGuest, disk: GuestDisk, at: number, bytes: Buffer): void {
  const descriptor = openSync(guest.fileOf(disk), "r+");
  writeSync(descriptor, bytes, 0, bytes.length, at);
  closeSync(descriptor);
}

test("mishaps of single arrays", timeLimit(2400), async (t) => {
  const guest = await StorageGuest.create(temporaryDirectory(t));
  t.after(() => guest.cutPower());

  // https://github.com/md-raid-utilities/mdadm/issues/187
  await t.test("a replacement with larger sectors is refused", async (t) => {
    const { node, disks, expectIntact } = await installed(t, guest, { level: 1, devices: 2 });
    await guest.pull(disks[1]);
    await node.addDisk({ sectorBytes: 4096 });
    await node.sync();
    await node.reboot();
    await expectIntact("degraded");
    assert.match(await node.errors(), /SN102.*4096/);
  });

  // https://github.com/md-raid-utilities/mdadm/pull/154
  await t.test("a mirror whose last disk has a bad sector reports it, and takes further disks", async (t) => {
    const { node, disks } = await installed(t, guest, { level: 1, devices: 2 });
    await node.sync();
    await node.shutDown();
    disks[0].badSectors = [(19 * mebibyte) / 512];
    await guest.pull(disks[1]);
    const first = await node.addDisk();
    await node.boot();
    await node.sync();
    assert.match(await node.errors(), /bad blocks/);
    await guest.pull(first);
    await node.addDisk();
    await node.sync();
    assert.equal((await guest.call("report")).arrays[0].working, 2, await node.errors());
  });

  await t.test("a mirror does not start from a member that it is known to have dropped", async (t) => {
    const { node, disks, expectIntact } = await installed(t, guest, { level: 1, devices: 2 });
    await node.sync();
    await guest.sh(`mdadm /dev/md/safe --fail /dev/${await guest.nameOf(disks[0])}1`);
    await expectIntact("degraded");
    await guest.cutPower();
    await guest.pull(disks[1]);
    await node.boot();
    assert.equal(await node.array(), undefined);
    await guest.plug(disks[1]);
    await expectIntact("degraded");
    await guest.cutPower();
    await guest.pull(disks[1]);
    await node.boot();
    await node.followAdvice();
    await guest.sh("ls /data/blocks");
  });

  await t.test("a spare survives a reboot, and takes over from a disk that goes offline", async (t) => {
    const node = new RaidNode(guest, { level: 5, devices: 3 }, (line) => t.diagnostic(line));
    node.config.disks = { all: { size: "24MiB", count: 3 }, spare: { size: "32MiB", count: 1 } };
    node.config.arrays.safe.spares = ["spare"];
    await guest.reset();
    for (const size of [24, 24, 24, 32]) await node.addDisk({ bytes: size * mebibyte });
    await node.boot();
    const expectIntact = await withData(node);
    await node.sync();
    // md leaves a spare's superblock alone when the array changes between clean and active.
    await guest.sh("for each in 1 2 3 4; do echo >>/data/log; sync; sleep 0.5; done; echo >>/data/log; sync");
    await guest.cutPower();
    await node.boot();
    await node.sync();
    assert.equal(await node.errors(), "");
    const [first] = guest.attached;
    await guest.sh(
      `echo offline >/sys/block/${await guest.nameOf(first)}/device/state; echo >>/data/log; sync`,
    );
    await node.sync();
    await expectIntact("clean");
    assert.match(await node.errors(), /SN100/);
  });

  await t.test("a RAID 6 that was forced to start in its first sync can lose a second disk", async (t) => {
    const { node, disks, expectIntact } = await installed(t, guest, { level: 6, devices: 7 });
    await guest.cutPower();
    await guest.pull(disks[0]);
    await node.boot();
    await node.followAdvice();
    for (let round = 0; round < 12; round++) await expectIntact("degraded");
    assert.equal((await node.array()).action, "resync");
    await node.sync();
    for (let round = 0; round < 12; round++) await expectIntact("degraded");
    await guest.pull(disks[3]);
    await expectIntact("degraded");
  });

  // https://github.com/neilbrown/mdadm/issues/27 and https://github.com/neilbrown/mdadm/issues/25
  await t.test(
    "RAID 5 survives a failed disk in its first sync, and a power cut while it grows",
    async (t) => {
      const { node, disks, expectIntact } = await installed(t, guest, { level: 5, devices: 3 });
      await guest.sh(`mdadm /dev/md/safe --fail /dev/${await guest.nameOf(disks[0])}1`);
      await node.addDisk();
      await node.sync();
      await expectIntact("clean");
      assert.equal((await node.array()).policy, "ppl", await node.errors());
      await guest.pull(disks[0]);
      node.config.disks.all.count = 4;
      node.isGrowing = true;
      await node.addDisk();
      await node.reboot();
      await node.sync(0.2);
      assert.equal((await node.array()).action, "reshape");
      await guest.cutPower();
      await node.boot();
      await node.sync();
      await expectIntact("clean");
      assert.equal(await node.errors(), "");
    },
  );
});

test("mishaps with udev and several arrays", timeLimit(2400), async (t) => {
  const guest = await StorageGuest.create(temporaryDirectory(t), { udev: true });
  t.after(() => guest.cutPower());
  const node = new RaidNode(guest, { level: 1, devices: 2 }, (line) => t.diagnostic(line));
  const states = async () => (await guest.call("report")).arrays.map(({ state }) => state);
  const disks = [await node.addDisk({ bytes: 40 * mebibyte }), await node.addDisk({ bytes: 40 * mebibyte })];
  node.config.arrays.safe.size = "18MiB";
  node.config.arrays.md0 = { level: 1, disks: ["all"], spares: [], size: "18MiB" };
  node.config.disks.all.size = "40MiB";
  const foreign = await node.addDisk();
  await node.powerOn();

  // https://github.com/crowbar/crowbar-core/pull/15 and https://github.com/xcp-ng/xcp/issues/588
  await t.test("arrays are created on former members, beside a foreign md127", async () => {
    const [one, two, other] = [
      await guest.nameOf(disks[0]),
      await guest.nameOf(disks[1]),
      await guest.nameOf(foreign),
    ];
    const create = "mdadm --create --run --level=1 --raid-devices=2 --assume-clean --bitmap=none";
    await guest.sh(
      `for disk in ${one} ${two}; do echo 2048,18M | sfdisk --lock -q /dev/$disk; done; udevadm settle`,
    );
    await guest.sh(
      `${create} --metadata=1.0 /dev/md5 /dev/${one}1 /dev/${two}1 && udevadm settle && mdadm --stop /dev/md5`,
    );
    await guest.sh(`${create} /dev/md127 /dev/${other} missing && echo foreign >/dev/md127`);
    await node.setup(disks);
    assert.equal(await node.errors(), "");
    assert.equal(
      await guest.sh("dd if=/dev/md127 bs=7 count=1 status=none; mdadm -q --stop /dev/md127"),
      "foreign",
    );
  });
  const expectIntact = await withData(node);
  const finishSyncs = async () => {
    await guest.setSyncSpeed(1_000_000);
    await guest.call("sh", "mdadm --wait /dev/md/safe /dev/md/md0");
    await node.sync();
  };

  // https://github.com/webmin/webmin/issues/269
  await t.test("an array whose sync waits for another is not clean", async () => {
    assert.match(await guest.sh("cat /proc/mdstat"), /DELAYED/);
    assert.deepEqual(await states(), ["building", "building"]);
    await finishSyncs();
  });

  // https://github.com/infochimps-labs/ironfan/issues/263 and https://github.com/mrlesmithjr/ansible-mdadm/issues/63
  await t.test("arrays keep their names after a reboot with another host name", async () => {
    await node.shutDown();
    await node.powerOn();
    await guest.call("writeFile", "/proc/sys/kernel/hostname", "renamed");
    await node.setup();
    assert.equal(await guest.sh("ls /dev/md"), "md0\nsafe");
    await expectIntact("clean");
  });

  // https://github.com/netdata/netdata/issues/10247
  await t.test("a difference in a mirror's unused space is no error", async () => {
    overwrite(guest, disks[1], 10 * mebibyte, Buffer.alloc(4096, 1));
    await guest.sh("mdadm --action=check /dev/md/md0");
    await finishSyncs();
    assert.ok((await guest.call("arrays")).some(({ mismatches }) => mismatches > 0));
    assert.equal(await node.errors(), "");
  });

  // https://github.com/siderolabs/talos/issues/14311 and https://github.com/Seagate/cortx-prvsnr/issues/2978
  await t.test("a pulled disk is named, and the advice returns it to both arrays", async () => {
    await guest.pull(disks[0]);
    await expectIntact("degraded");
    assert.match(await node.errors(), /SN100 at pci-/);
    await guest.plug(disks[0]);
    await node.runAgent();
    await node.followAdvice();
    await finishSyncs();
    assert.deepEqual(await states(), ["clean", "clean"]);
  });

  // https://github.com/ccebelenski/anas/issues/9
  await t.test("an array whose rebuild waits for another asks for no further disk", async () => {
    await guest.pull(disks[1]);
    await node.addDisk({ bytes: 40 * mebibyte });
    await expectIntact("rebuilding");
    assert.deepEqual(await states(), ["rebuilding", "rebuilding"]);
    assert.doesNotMatch(await node.errors(), /insert/i);
  });
});
