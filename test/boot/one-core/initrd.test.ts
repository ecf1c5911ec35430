import assert from "node:assert/strict";
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { checkout, eventually, imageStore } from "../../support/boot-lab.ts";
import { debianImage, imageProgram } from "../../support/image-programs.ts";
import { splitInitrd } from "../../support/initrd.ts";
import { longTest } from "../../support/long-test.ts";

const { early, main } = splitInitrd(readFileSync(join(debianImage, "initrd.img")));
const directory = mkdtempSync(join(tmpdir(), "provision-initrd-"));
const tree = join(directory, "tree");

before(async () => {
  mkdirSync(tree);
  await execa("sh", ["-c", "zstd -dcq | cpio -id --quiet"], {
    cwd: tree,
    input: main,
  });
  // kmod takes its command from the name that it is called by.
  const [loader, ...args] = imageProgram("kmod");
  writeFileSync(
    join(directory, "modinfo"),
    `#!/bin/sh\nexec ${loader} --argv0 modinfo ${args.join(" ")} "$@"\n`,
    {
      mode: 0o755,
    },
  );
});
after(() => rmSync(directory, { recursive: true }));

const modules = (name = "*"): string[] =>
  globSync(join(tree, `usr/lib/modules/**/drivers/net/**/${name}.ko*`));

test("the initrd starts with the microcode for AMD and Intel", async () => {
  const { stdout } = await execa("cpio", ["--list", "--quiet"], { input: early });
  for (const vendor of ["AuthenticAMD", "GenuineIntel"])
    assert.ok(stdout.split("\n").includes(`kernel/x86/microcode/${vendor}.bin`), stdout);
});

test("every firmware file that a NIC driver of the initrd declares is in the initrd and in both root file systems", async () => {
  const { stdout } = await execa(join(directory, "modinfo"), ["--field", "firmware", ...modules()]);
  for (const driver of ["bnx2", "bnx2x", "qed"]) assert.match(stdout, new RegExp(`^${driver}/`, "m"));
  for (const root of [tree, join(debianImage, "rootfs"), join(imageStore, "busybox/current/rootfs")]) {
    const missing = stdout.split("\n").filter((file) => !existsSync(join(root, "usr/lib/firmware", file)));
    assert.deepEqual(missing, [], root);
  }
});

test("the build's check rejects a listed driver without firmware, and removes one that is not listed", async () => {
  const script = join(checkout, "images/common/dracut/96provision/check-firmware.sh");
  const check = (...args: string[]) =>
    execa(script, [tree, ...args], { reject: false, env: { PATH: `${directory}:${process.env["PATH"]}` } });
  for (const module of modules()) if (!/\/(?:bnx2|tg3)\.ko/.test(module)) rmSync(module);
  rmSync(join(tree, "usr/lib/firmware/bnx2"), { recursive: true });
  const failed = await check("fail", "bnx2", "tg3");
  assert.equal(failed.exitCode, 1);
  assert.match(failed.stdout, /^E: NIC driver bnx2 lacks firmware: bnx2\/[^\n]*$/);
  assert.match((await check("warn", "bnx2")).stdout, /^W: NIC driver bnx2 lacks/);
  assert.equal(modules().length, 2);
  assert.equal((await check("fail", "tg3")).exitCode, 0);
  assert.deepEqual(modules(), modules("tg3"));
});

longTest("the initrd finds a USB keyboard", { timeout: 400_000 }, async () => {
  const machine = "-m 512 -nic none -nographic -no-reboot -device qemu-xhci -device usb-kbd".split(" ");
  const files = ["-kernel", join(debianImage, "vmlinuz"), "-initrd", join(debianImage, "initrd.img")];
  const args = [...machine, ...files, "-append", "console=ttyS0 root=/dev/none"];
  const qemu = execa("qemu-system-x86_64", args, { reject: false, stdin: "ignore" });
  let output = "";
  qemu.stdout.on("data", (chunk: Buffer) => (output += chunk.toString()));
  try {
    const found = async (): Promise<true | undefined> => /hid-generic .* Keyboard/.test(output) || undefined;
    await eventually("the keyboard has a driver", 360, found, async () => output);
  } finally {
    qemu.kill();
    await qemu;
  }
});
