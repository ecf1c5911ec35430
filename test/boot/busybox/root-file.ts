import assert from "node:assert/strict";
import {
  cpSync,
  globSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { type BootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { readsAgainAfter, stopHead } from "../../support/lab/lab-root.ts";
import { longTest } from "../../support/general/long-test.ts";
import { flipByte } from "../../support/nfs/root-file.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** Registers the tests of the root file. The head must have `nfs.portableRoots`, n001 must be up from NFS, and n002 from RAM. */
export function testRootFile(rack: BootLab): void {
  const { lab, on, paths, provision, waitForPhase, why } = rack;
  const copy = join(dirname(imageStore), `images-of-test-${process.pid}`);
  const rootFile = join(copy, "busybox/current/rootfs.squashfs");
  let configuration = "";
  before(() => void (configuration = readFileSync(paths.config, "utf8")));
  after(async () => {
    try {
      await stopHead(rack);
      writeFileSync(paths.config, configuration);
      expectSuccess(await lab("head", "start"), ["head start"]);
    } finally {
      rmSync(copy, { recursive: true, force: true });
    }
  });

  /** Leaves the head as another machine would be: with its own copy of the image, and without records of NFS clients. */
  async function replaceHead(): Promise<void> {
    const version = readlinkSync(join(imageStore, "busybox/current"));
    mkdirSync(join(copy, "busybox", version, "rootfs"), { recursive: true });
    for (const file of ["manifest.json", "vmlinuz", "initrd.img", "rootfs.squashfs"])
      cpSync(join(imageStore, "busybox", version, file), join(copy, "busybox", version, file));
    symlinkSync(version, join(copy, "busybox/current"));
    await stopHead(rack);
    writeFileSync(paths.config, configuration.replace(/^imageStore: .*$/m, `imageStore: ${copy}`));
    rmSync(join(paths.headState, "nfs/recovery"), { recursive: true });
  }

  /** The head's mount has a cache of its own, which a change of the file does not reach. */
  async function changeByte(position: number): Promise<void> {
    await stopHead(rack);
    await flipByte(rootFile, position);
    expectSuccess(await lab("head", "start"), ["head start"]);
  }

  test("the root is under dm-verity, from NFS and in RAM", async () => {
    for (const node of ["n001", "n002"])
      assert.match(
        await on(node, "cat /proc/mounts"),
        /^\/dev\/mapper\/provision-root \/run\/rootfsbase squashfs ro/m,
      );
  });

  test(
    "nodes keep reading their root when a head with another copy of the image takes over",
    timeLimit(300),
    async (t) => {
      t.diagnostic(await readsAgainAfter(rack, ["n001", "n002"], replaceHead));
    },
  );

  longTest(
    "a running node does not read a changed byte, and why names the block",
    timeLimit(600),
    async () => {
      // No node loads this module. It is compressed already, so the root file has its bytes unchanged.
      const [module = ""] = globSync(join(imageStore, "busybox/current/rootfs/usr/lib/modules/**/btrfs.ko*"));
      const position = readFileSync(rootFile).indexOf(readFileSync(module).subarray(140_000, 140_064));
      assert.ok(position > 0);
      await changeByte(position);
      assert.match(
        await on("n001", "find /usr/lib/modules -type f | xargs cat 2>&1 >/dev/null || true"),
        /Input\/output error/,
      );
      const isNamed = async (): Promise<string | undefined> =>
        (await why("n001")).findings.find((finding) =>
          finding.startsWith(`root file: damaged: data block ${Math.floor(position / 4096)} `),
        );
      await eventually(
        "why names the block",
        60,
        isNamed,
        async () => (await provision("why", "n001")).stdout,
      );
      await changeByte(position);
    },
  );

  longTest("no node boots from a damaged root file, and why names the block", timeLimit(900), async () => {
    const nodes = ["n001", "n002"];
    await changeByte(100);
    expectSuccess(await provision("reboot", "n[001-002]", "--no-wait"), ["reboot"]);
    const explanations = nodes.map(async (node) => {
      await waitForPhase(node, 400, "failed");
      const { summary, findings } = await why(node);
      assert.match(summary, /rootfs\.squashfs is damaged on the head: block 0 /);
      assert.match(findings.join("\n"), /the node reported: the root file is damaged: data block 0 /);
      expectSuccess(await lab("power", node, "off"), ["power off"]);
    });
    await Promise.all(explanations);
    await changeByte(100);
    for (const node of nodes) expectSuccess(await lab("power", node, "on"), ["power on"]);
    for (const node of nodes) await waitForPhase(node, 300, "up");
  });
}
