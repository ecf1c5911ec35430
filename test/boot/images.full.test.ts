import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { EventsResponse } from "../../server/state/model/responses/events.ts";
import type { ImageChangeResponse, ImagesResponse } from "../../server/state/model/responses/images.ts";
import type { RenderResponse } from "../../server/state/model/responses/boots.ts";
import { bootLab, expectSuccess } from "../support/lab/boot-lab.ts";
import { type BrokenImages, brokenImages, removeOldStores } from "../support/images/broken-images.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/**
 * Two versions of one image; n001 has its root in memory, and a bond; n002 by NFS, boots by UEFI from its second port, and is the canary. Booted once,
 * side by side.
 */
const { lab, on, json, provision, waitForPhase } = bootLab(`images-${process.pid}`);
let images: BrokenImages | undefined;
let stable = "";
const canary = "20991231-0000000f";
/** MAC of n002's. */
let bootPort = "";

before(async () => {
  removeOldStores();
  images = await brokenImages();
  const directory = join(images.store, "debian-13");
  stable = await secondVersion(directory);
  writeFileSync(join(images.store, ".lab-store"), "");
  expectSuccess(await lab("up", "--nodes", "0", "--image-store", images.store), ["lab up"]);
  expectSuccess(await provision("promote-image", `debian-13@${canary}`, "--tag", "canary"), ["promote"]);
  expectSuccess(await provision("add-group", "few", "--image", "debian-13:canary"), ["add-group"]);
  // Strangers wait in their loaders: neither boots before it is what it is to be.
  const memory = ["--memory", "768", "--unknown"];
  const first = await addMachine("n001", ...memory, "--onboard", "2xvirtio");
  const uefi = ["--firmware", "uefi", "--onboard", "3xvirtio", "--boot-port", "onboard/2"];
  const second = await addMachine("n002", ...memory, ...uefi);
  [, bootPort = ""] = second;
  const bond = ["bonds.bond0.ports=lan1,lan2", "bonds.bond0.addresses=dhcp", "root=ram"];
  const ports = [1, 2].map((port) => `interfaces.lan${port}={"card":"onboard","port":${port}}`);
  // The image starts the one, and masks the other.
  const services = ["systemd-tmpfiles-clean.timer=off", "mdcheck_start.timer=on"].map(
    (each) => `services.${each}`,
  );
  const file = ["content=hello", "owner=daemon:adm"].map((each) => `files./etc/greeting.${each}`);
  const settings = [...ports, ...bond, ...services, ...file].flatMap((setting) => ["--setting", setting]);
  await addNode("n001", first, "10.77.0.11", ...settings);
  await addNode("n002", second, "10.77.0.12", "--group", "few");
}, timeLimit(120));

after(async () => {
  await lab("down");
  images?.remove();
});

/** The same files under another version's name; gives the first version's. */
async function secondVersion(directory: string): Promise<string> {
  const { stdout: version } = await execa("readlink", [join(directory, "current")]);
  await execa("cp", ["-al", join(directory, version), join(directory, canary)]);
  const manifest = join(directory, canary, "manifest.json");
  const content = JSON.parse(readFileSync(manifest, "utf8")) as object;
  rmSync(manifest);
  writeFileSync(manifest, JSON.stringify({ ...content, version: canary }));
  return version;
}

async function addMachine(...words: string[]): Promise<readonly string[]> {
  const { stdout } = expectSuccess(await lab("add", ...words), ["lab add"]);
  return stdout.match(/(?:[0-9a-f]{2}:){5}[0-9a-f]{2}/g) ?? [];
}

async function addNode(name: string, macs: readonly string[], ip: string, ...words: string[]): Promise<void> {
  const ports = macs.flatMap((mac) => ["--mac", mac]);
  expectSuccess(await provision("add-node", name, ...ports, "--ip", ip, ...words), ["add-node", name]);
}

const bootsNext = async (node: string): Promise<string> => (await json<RenderResponse>("render", node)).image;

test(
  "a root in memory and one by NFS come up side by side, each of its own version of one image",
  timeLimit(800),
  async (t) => {
    await waitForPhase("n001", 330, "up");
    await waitForPhase("n002", 120, "up");
    const commandLine = await on("n001", "cat /proc/cmdline");
    assert.match(commandLine, new RegExp(` root=ram:http://\\S+/debian-13/${stable}/root\\.squashfs `));
    assert.match(
      await on("n002", "cat /proc/cmdline"),
      new RegExp(` root=nfsfile:\\S+/${canary}/rootfs.squashfs:ro`),
    );

    const facts = await on(
      "n001",
      "findmnt -n -o FSTYPE /; grep -c ' nfs4\\? ' /proc/mounts; losetup -n -O BACK-FILE; hostname; systemctl is-active provision-agent ssh",
    );
    assert.match(facts, /^overlay\n\d+\n\S*root\.squashfs\nn001\nactive\nactive$/);
    assert.equal(await on("n001", "findmnt -rn -t nfs,nfs4 -o TARGET | sort"), "/home\n/shared");
    assert.equal(
      await on("n001", "echo written >/etc/mine; cat /etc/mine; df --output=target /etc/mine | tail -1"),
      "written\n/",
    );
    assert.equal(await on("n001", "sha256sum /usr/bin/bash"), await on("n002", "sha256sum /usr/bin/bash"));
    const ofBond =
      "ip -br -4 address | awk '$1 != \"lo\" { print $1, $3 }'; tr ' ' '\\n' </sys/class/net/bond0/bonding/slaves | sort";
    assert.equal(await on("n001", ofBond), "bond0 10.77.0.11/24\nlan1\nlan2");
    const ofUnits =
      "systemctl show -P LoadState systemd-tmpfiles-clean.timer; systemctl show -P ActiveState mdcheck_start.timer";
    assert.equal(await on("n001", `${ofUnits}; stat -c %U:%G /etc/greeting`), "masked\nactive\ndaemon:adm");
    assert.match(
      await on("n002", "cat /proc/cmdline"),
      new RegExp(` BOOTIF=01-${bootPort.replaceAll(":", "-")}`),
    );
    t.diagnostic(`n001: ${await on("n001", "free -m | sed -n 2p; df -m /run/provision-image | tail -1")}`);

    const { events } = await json<EventsResponse>("events", "n001", "--limit", "200");
    const fetched = events.find(({ kind }) => kind === "image");
    assert.match(fetched?.text ?? "", new RegExp(`root file system of debian-13@${stable} via HTTP`));
    const kinds = events.map(({ kind }) => kind);
    assert.ok(
      kinds.indexOf("starting") < kinds.indexOf("image") && kinds.indexOf("image") < kinds.indexOf("root"),
    );
  },
);

test(
  "a canary is promoted and rolled back: what each node boots next follows, what runs cannot be removed",
  timeLimit(60),
  async () => {
    const now = async (): Promise<string[]> => [await bootsNext("n001"), await bootsNext("n002")];
    assert.deepEqual(await now(), [`debian-13@${stable}`, `debian-13@${canary}`]);
    await json<ImageChangeResponse>("promote-image", "debian-13:canary");
    assert.deepEqual(await now(), [`debian-13@${canary}`, `debian-13@${canary}`]);
    assert.match(
      (await json<RenderResponse>("render", "n001")).kernelArguments,
      new RegExp(`root=ram:\\S+/${canary}/`),
    );
    const users = (await json<ImagesResponse>("list-images")).images.map(
      ({ name, version, users: { site, groups, running } }) => [`${name}@${version}`, site, groups, running],
    );
    assert.deepEqual(
      users
        .filter(([name]) => String(name).startsWith("debian-13@"))
        .toSorted(([left], [right]) => (String(left) < String(right) ? 1 : -1)),
      [
        [`debian-13@${canary}`, true, ["few"], ["n002"]],
        [`debian-13@${stable}`, false, [], ["n001"]],
      ],
    );
    const refused = await provision("remove-image", `debian-13@${stable}`);
    assert.equal(refused.exitCode, 1);
    assert.match(refused.stderr, /is in use: running on n001/);
    assert.deepEqual(
      (await json<ImageChangeResponse>("collect-images", "debian-13", "--keep", "0")).changed,
      [],
    );
    await json<ImageChangeResponse>("rollback-image", "debian-13");
    assert.deepEqual(await now(), [`debian-13@${stable}`, `debian-13@${canary}`]);
  },
);
