/** The manual's commands for a bond, a RAID 5, a second NIC and a script at each boot, on one node that declares no boot NIC. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const { lab, on, paths, provision, nodeOf, waitForPhase } = bootLab();
const run = async (...words: string[]) => expectSuccess(await provision(...words), words);
const setGroup = (group: string, ...settings: string[]) =>
  run("set-group", group, ...settings.flatMap((setting) => ["--setting", setting]));

before(async () => {
  const hardware = "--nodes 1 --firmware bios --onboard 2xe1000 --znyx 1 --disks 3x134MB --image debian-13";
  const words = [...hardware.split(" "), "--no-wait", "--image-store", imageStore];
  expectSuccess(await lab("up", ...words), words);
  expectSuccess(await lab("power", "n001", "off"), ["power off"]);
  const script = join(paths.shared, "at-boot");
  writeFileSync(script, "#!/bin/sh\nuname -n >>/run/at-boot\n", { mode: 0o755 });

  await run("add-group", "cabinet");
  await setGroup("cabinet", "bonds.bond0={ports: znyx/1-4, addresses: 10.3.0.{ip4}/24}");
  await setGroup(
    "cabinet",
    "disks.scsi={bus: scsi, size: 134MB, count: 3}",
    "arrays.safe={level: 5, disks: scsi}",
    "filesystems./data={on: array:safe, type: ext4}",
  );
  await setGroup("cabinet", "interfaces.data={card: onboard, port: 2, addresses: 10.2.0.{ip4}/24}");
  await setGroup("all", `files./etc/rc.local.content=@${script}`);
  await run("set-node", "n001", "--group", "cabinet");

  expectSuccess(await lab("power", "n001", "on"), ["power on"]);
  await waitForPhase("n001", 900, "up");
}, timeLimit(1100));
after(() => lab("down"));

/** Returns the IPv4 addresses of an interface, once it has any. */
const addressesOf = (name: string): Promise<string> =>
  eventually(
    `${name} has an address`,
    120,
    async () =>
      (await on("n001", `ip -br -4 address show ${name} | awk '{ print $3, $4 }'`)).trim() || undefined,
  );
const lastNumber = async () => (await nodeOf("n001")).ip.split(".")[3];

test("the bond has the four ports of the ZNYX card", timeLimit(300), async () => {
  assert.equal(await addressesOf("bond0"), `10.3.0.${await lastNumber()}/24`);
  const members = await on(
    "n001",
    "cd /sys/class/net; for each in $(cat bond0/bonding/slaves); do echo $each $(basename $(readlink $each/device/driver)); done | sort",
  );
  assert.equal(members, "znyx-1 tulip\nznyx-2 tulip\nznyx-3 tulip\nznyx-4 tulip");
});

test("the second NIC has the derived address, and the boot NIC keeps the root", timeLimit(300), async () => {
  const { ip, macs } = await nodeOf("n001");
  const derived = `10.2.0.${await lastNumber()}`;
  assert.equal(await addressesOf("data"), `${derived}/24`);
  assert.equal(await on("n001", "cat /sys/class/net/data/address"), macs[1]);
  assert.match(await on("n001", "getent hosts n001-data"), new RegExp(`^${derived} `));
  const route = await on("n001", "ip -4 route get 10.77.0.1");
  assert.match(route, new RegExp(`dev (?!bond0|data)\\S+ src ${ip} `));
  assert.doesNotMatch((await provision("why", "n001")).stdout, /boot NIC/);
});

test("/data is a RAID 5 on three disks", timeLimit(500), async () => {
  await eventually(
    "/data is mounted",
    400,
    async () => (await on("n001", "findmnt /data || true")) || undefined,
  );
  const array = "/sys/block/$(basename $(findmnt -no SOURCE /data))/md";
  assert.equal(
    await on("n001", `echo ok >/data/x; cat /data/x ${array}/level ${array}/raid_disks`),
    "ok\nraid5\n3",
  );
});

test("the script has run once", timeLimit(200), async () => {
  const written = async () => (await on("n001", "cat /run/at-boot 2>/dev/null || true")) || undefined;
  assert.equal(await eventually("the script has run", 120, written), "n001");
});
