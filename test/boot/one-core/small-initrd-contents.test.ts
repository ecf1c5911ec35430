import assert from "node:assert/strict";
import { existsSync, globSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { selectModules } from "../../../server/nodes/image/initrd/select-modules.ts";
import { smallInitrd, splitInitrd } from "../../../server/nodes/image/initrd/small-initrd.ts";
import { debianImage, imageProgram } from "../../support/images/image-programs.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { deviceAliases } from "../../support/images/whole-initrd.ts";

const whole = await splitInitrd(readFileSync(join(debianImage, "initrd.img")));
const firmware = join(debianImage, "rootfs/usr/lib/firmware");

/** Unpacks a machine's small initrd with cpio, and returns a function that runs the image's own kmod on it. */
async function unpacked(t: TestContext, cpu: string, device: string) {
  const root = temporaryDirectory(t);
  const initrd = await smallInitrd(
    whole,
    selectModules(whole, { cpus: [cpu], devices: [device], drivers: [] }),
    [cpu],
  );
  const common = initrd.indexOf(whole.common);
  assert.ok(initrd.length - whole.common.length < 7e6, `${initrd.length} bytes`);
  mkdirSync(join(root, "usr/lib"), { recursive: true });
  await execa("cpio", ["-id", "--quiet"], { cwd: root, input: initrd.subarray(0, common) });
  const drivers = initrd.subarray(common + whole.common.length);
  await execa("sh", ["-c", "ln -s usr/lib lib && zstd -dcq | cpio -id --quiet"], {
    cwd: root,
    input: drivers,
  });
  const [loader = "", ...words] = imageProgram("kmod");
  const kmod = async (name: string, ...args: string[]): Promise<string[]> =>
    (await execa(loader, ["--argv0", name, ...words, ...args], { lines: true })).stdout;
  const version = whole.directory.replace(/.*\//, "");
  const settings = ["--dirname", root, "--set-version", version, "--config", join(root, "etc/modprobe.d")];
  const stepsFor = (...aliases: string[]) =>
    kmod("modprobe", ...settings, "--show-depends", "--all", ...aliases);
  return { root, kmod, stepsFor };
}

for (const [driver, cpu, microcode, directory] of [
  ["bnx2x", "GenuineIntel-6-85-7", "intel-ucode/06-55-07", "bnx2x"],
  ["qede", "AuthenticAMD-25-1-1", "amd-ucode/microcode_amd_fam19h.bin", "qed"],
  // The update for this stepping has another one in its header.
  ["ice", "GenuineIntel-6-143-7", "intel-ucode/06-8f-07", "intel"],
  ["cxgb4", "AuthenticAMD-23-49-0", "amd-ucode/microcode_amd_fam17h.bin", "cxgb4"],
] as const)
  test(`the initrd for ${driver} and ${cpu} has their modules, firmware and microcode`, async (t) => {
    const { root, kmod, stepsFor } = await unpacked(t, cpu, deviceAliases[driver]);
    const steps = await stepsFor(
      deviceAliases[driver],
      "nfsv4",
      "dm-verity",
      "bonding",
      "8021q",
      "ext4",
      "usbhid",
    );
    assert.deepEqual(
      steps.filter((step) => step.startsWith("install")),
      [],
    );
    const modules = steps.flatMap((step) => /^insmod (\S+)/.exec(step)?.[1] ?? []);
    assert.ok(
      modules.some((file) => file.includes(`/${driver}.ko`)),
      steps.join("\n"),
    );
    // modinfo fails if a module's file is missing.
    const declared = await kmod("modinfo", "--field", "firmware", ...modules);
    assert.notDeepEqual(declared, []);
    assert.deepEqual(
      declared.filter((file) => !existsSync(join(root, "usr/lib/firmware", file))),
      [],
    );
    assert.deepEqual(globSync("*", { cwd: join(root, "usr/lib/firmware") }), [directory]);

    const files = globSync(join(root, "kernel/x86/microcode/*"));
    assert.deepEqual(files, [join(root, `kernel/x86/microcode/${cpu.replace(/-.*/, "")}.bin`)]);
    assert.ok(readFileSync(files[0] ?? "").equals(readFileSync(join(firmware, microcode))));
  });

test("modprobe asks for the whole initrd for each device whose driver was left out", async (t) => {
  // With tg3, the PHY driver that r8169 names as a soft dependency is present.
  const { root, stepsFor } = await unpacked(t, "GenuineIntel-6-85-7", deviceAliases.tg3);
  assert.equal(globSync(join(root, "usr/lib/modules/**/phy/broadcom.ko*")).length, 1);
  for (const [driver, alias] of Object.entries(deviceAliases).filter(([name]) => name !== "tg3")) {
    const steps = await stepsFor(alias);
    const missing = steps.filter(
      (step) => step.startsWith("insmod") && !existsSync(step.split(" ")[1] ?? ""),
    );
    assert.deepEqual(missing, []);
    assert.ok(
      steps.join("\n").includes(`install provision-retry-whole "driver ${driver}"`),
      steps.join("\n"),
    );
  }
});

test("a USB NIC whose present interface is not in the report does not cause a reboot", async (t) => {
  // An RTL8153 has this interface only after r8152 has changed its configuration.
  const { stepsFor } = await unpacked(
    t,
    "GenuineIntel-6-85-7",
    "usb:v0BDAp8153d3000dc00dsc00dp00icFFiscFFip00in00",
  );
  for (const [driver, alias] of [
    ["r8152", "usb:v0BDAp8153d3000dc00dsc00dp00ic02isc06ip00in00"],
    // A BMC connects its NIC at any time, and cdc_mbim also matches it.
    ["cdc_ncm", "usb:v1D6Bp0103d0100dc00dsc00dp00ic02isc0Dip00in00"],
  ] as const) {
    const steps = (await stepsFor(alias)).join("\n");
    assert.ok(steps.includes(`/${driver}.ko`), steps);
    assert.doesNotMatch(steps, /provision-retry-whole/);
  }
});
