import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { existsSync, globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { zstdCompressSync } from "node:zlib";
import { execa } from "execa";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import {
  assembleInitrd,
  commonInitrdPlace,
  driverListPlace,
  initrdPlace,
  initrdScriptPlace,
} from "../../../server/nodes/image/initrd/initrd.ts";
import { initrdRecordPlace } from "../../../server/nodes/image/initrd/initrd-record.ts";
import { onlyKernel } from "../../../server/nodes/image/initrd/kernel.ts";
import { readModuleIndex, withDependencies } from "../../../server/nodes/image/initrd/module-index.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { eventually, imageStore } from "../../support/lab/boot-lab.ts";
import { debianImage, imageProgram } from "../../support/images/image-programs.ts";
import { splitInitrd } from "../../support/images/initrd.ts";
import { longTest } from "../../support/general/long-test.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const { early, drivers } = splitInitrd(debianImage);
const directory = mkdtempSync(join(tmpdir(), "provision-initrd-"));
const tree = join(directory, "tree");

before(async () => {
  mkdirSync(tree);
  await execa("sh", ["-c", "zstd -dcq | cpio -id --quiet"], {
    cwd: tree,
    input: drivers,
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

/** Returns a tree with the drivers bnx2 and tg3, and only the firmware of tg3. */
function treeWithTwoDrivers(name: string) {
  const copy = new Tree(join(directory, name));
  const image = new Tree(join(debianImage, "rootfs"));
  const kernel = onlyKernel(image);
  const index = readModuleIndex(image, kernel);
  const some = withDependencies(index, ["bnx2", "tg3"]);
  mkdirSync(copy.root);
  for (const file of [
    ...some.map((each) => `${kernel.modules}/${each.file}`),
    ...image.filesBelow("/usr/lib/firmware/tigon"),
  ])
    copy.copy(image.file(file) ?? "", file, 0o644);
  copy.write(`${kernel.modules}/modules.dep`, image.text(`${kernel.modules}/modules.dep`));
  return { copy, kernel };
}

test("a listed driver without firmware fails a build, and only causes a warning otherwise", async () => {
  const { copy, kernel } = treeWithTwoDrivers("root");
  const assemble = async (listed: string, requireFirmware: boolean) => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, message: string) => void warnings.push(message) };
    copy.write(driverListPlace, listed);
    await assembleInitrd(copy, kernel, {
      architecture: "amd64",
      requireFirmware,
      log,
      signal: new AbortController().signal,
    });
    const names = (
      await execa("sh", ["-c", "zstd -dcqf | cpio --list --quiet"], { input: copy.read("/boot/initrd.img") })
    ).stdout;
    return { warnings, drivers: names.match(/(?:bnx2|tg3)(?=\.ko)/g) };
  };
  await assert.rejects(assemble("bnx2\ntg3\n", true), /NIC driver bnx2 lacks firmware: bnx2\/[^\n]*$/);
  assert.deepEqual(await assemble("tg3\n", false), { warnings: [], drivers: ["bnx2", "tg3"] });
  copy.write(initrdScriptPlace, "");
  assert.deepEqual(await assemble("tg3\n", true), { warnings: [], drivers: ["tg3"] });
  const lenient = await assemble("bnx2\ntg3\n", false);
  assert.deepEqual(lenient.drivers, ["bnx2", "tg3"]);
  assert.match(lenient.warnings.join("\n"), /^the image lacks firmware.*: bnx2$/);
});

test("a tree keeps its initrd until any of its inputs changes", async (t) => {
  const { copy, kernel } = treeWithTwoDrivers("kept");
  copy.write(commonInitrdPlace, zstdCompressSync("common"));
  let programs = 0;
  const count = (): void => void (programs += 1);
  subscribe("child_process", count);
  t.after(() => unsubscribe("child_process", count));
  const assemble = async (): Promise<string> => {
    programs = 0;
    const options = { architecture: "amd64", requireFirmware: false, log: silentLog, signal: t.signal };
    await assembleInitrd(copy, kernel, options);
    return hash("sha256", copy.read(initrdPlace));
  };
  let former = await assemble();
  assert.equal(programs, 2);
  copy.write("/usr/bin/tool", "");
  assert.deepEqual([await assemble(), programs], [former, 0]);
  for (const place of [initrdPlace, initrdRecordPlace]) {
    copy.write(place, "replaced by a script");
    assert.equal(await assemble(), former, place);
  }

  const moduleOf = (name: string): string =>
    `${kernel.modules}/${readModuleIndex(copy, kernel).get(name).file}`;
  const changes = {
    "/usr/lib/firmware/tigon/tg3.bin": Buffer.alloc(copy.size("/usr/lib/firmware/tigon/tg3.bin")),
    "/usr/lib/firmware/updates/tigon/tg3_tso.bin": "newer",
    "/usr/lib/firmware/amd-ucode/microcode_amd.bin": "microcode",
    "/etc/modprobe.d/site.conf": "options tg3 tg3_debug=1\n",
    [moduleOf("tg3")]: copy.read(moduleOf("bnx2")),
    [commonInitrdPlace]: zstdCompressSync("another"),
    [`/boot/config-${kernel.version}`]: "CONFIG_RD_GZIP=y\n",
  };
  for (const [place, content] of Object.entries(changes)) {
    copy.write(place, content);
    const changed = await assemble();
    assert.notEqual(changed, former, place);
    copy.remove(initrdRecordPlace);
    assert.equal(changed, (former = await assemble()), place);
  }
});

longTest("the initrd finds a USB keyboard", timeLimit(400), async () => {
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
