import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { gzipSync, zstdDecompressSync } from "node:zlib";
import { execa } from "execa";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { microcodeFor } from "../../../../server/nodes/image/initrd/microcode.ts";
import { selectModules } from "../../../../server/nodes/image/initrd/select-modules.ts";
import {
  smallInitrdLimits,
  SmallInitrdStore,
} from "../../../../server/nodes/image/initrd/small-initrd-store.ts";
import { smallInitrd, splitInitrd } from "../../../../server/nodes/image/initrd/small-initrd.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { deviceAliases, intelUpdate, modulesIn, wholeInitrd } from "../../../support/images/whole-initrd.ts";

const machine = (...devices: string[]) => ({ cpus: ["GenuineIntel-6-85-7"], devices, drivers: [] });
const always = ["bonding", "nfs", "tpm_crb", "usbhid"];

test("a machine gets its drivers with all that they load, and nothing for other devices", async () => {
  const whole = await splitInitrd(wholeInitrd());
  const extra = (hardware: Parameters<typeof selectModules>[1]): string[] => {
    const { kept } = selectModules(whole, hardware);
    assert.ok(kept.isSupersetOf(new Set(always)));
    return [...kept].filter((name) => !always.includes(name));
  };
  assert.deepEqual(extra(machine()), []);
  assert.deepEqual(extra(machine(deviceAliases.bnx2x)), ["bnx2x", "mdio"]);
  assert.deepEqual(extra(machine(deviceAliases.tg3)), ["libphy", "realtek", "tg3"]);
  assert.deepEqual(extra(machine(deviceAliases.mlx4_core)), ["mlx4_core", "mlx4_en"]);
  assert.deepEqual(extra(machine(deviceAliases.ahci)), ["ahci", "scsi_mod", "sd_mod"]);
  assert.deepEqual(extra(machine("platform:board_eth")), ["board"]);
  assert.deepEqual(extra({ ...machine(), drivers: ["bnx2x", "unknown"] }), ["bnx2x", "mdio"]);
  // An arm64 machine does not report its platform devices.
  assert.deepEqual(extra({ ...machine(), cpus: [] }), ["board"]);
});

test("a kernel with a built-in PHY library keeps its PHY drivers, also those with a library of their own", () => {
  const module = (name: string, ...needs: string[]) =>
    [name, { name, file: `kernel/drivers/net/${name}.ko`, needs }] as const;
  const index = new Map([module("tg3"), module("broadcom", "bcm_phy_lib"), module("bcm_phy_lib")]);
  const aliases = new Map([
    ["tg3", ["pci:v000014E4*"]],
    ["broadcom", ["mdio:0000*"]],
  ]);
  const { kept } = selectModules({ index, aliases }, machine(deviceAliases.tg3));
  assert.deepEqual([...kept], ["bcm_phy_lib", "broadcom", "tg3"]);
});

test("a driver for the child devices of two NICs is kept with either, because the NIC's driver will request it", () => {
  const module = (name: string, ...needs: string[]) =>
    [name, { name, file: `kernel/drivers/net/${name}.ko`, needs }] as const;
  const index = new Map([module("ice"), module("i40e"), module("irdma", "ice", "i40e")]);
  const aliases = new Map([
    ["ice", ["pci:v00008086d0000159B*"]],
    ["i40e", ["pci:v00008086d00001572*"]],
    ["irdma", ["auxiliary:ice.roce", "auxiliary:i40e.iwarp"]],
  ]);
  const kept = (...devices: string[]) => [...selectModules({ index, aliases }, machine(...devices)).kept];
  assert.deepEqual(kept(deviceAliases.ice), ["i40e", "ice", "irdma"]);
  assert.deepEqual(kept(), []);
});

test("the check of the CPUs is left out for a vendor without microcode, whose name the hook may spell differently", async () => {
  const whole = await splitInitrd(wholeInitrd());
  const hasCheck = async (cpu: string): Promise<boolean> => {
    const initrd = await smallInitrd(whole, selectModules(whole, machine()), [cpu]);
    const drivers = zstdDecompressSync(initrd.subarray(initrd.lastIndexOf("28b52ffd", undefined, "hex")));
    return drivers.includes("etc/provision-cpus");
  };
  assert.equal(await hasCheck("GenuineIntel-6-85-7"), true);
  assert.equal(await hasCheck("AuthenticAMD-26-2-1"), true);
  // In /proc/cpuinfo, this vendor has two spaces on each side.
  assert.equal(await hasCheck("Shanghai-7-91-3"), false);
});

test("microcode is selected by the signatures in its headers", () => {
  const selected = (vendor: string, parts: Buffer[], ...cpus: string[]): number[] => {
    const file = {
      kind: "file",
      path: `/${vendor}.bin`,
      mode: 0o644,
      content: Buffer.concat(parts),
    } as const;
    const content = Buffer.from(microcodeFor([file], cpus)[0]?.content ?? []);
    return parts.flatMap((part, index) => (content.includes(part) ? index : []));
  };
  const intel = [intelUpdate(0x50657), intelUpdate(0x50654), intelUpdate(0x806f8, 0x806f7, 0x806f4)];
  assert.deepEqual(selected("GenuineIntel", intel, "GenuineIntel-6-85-7"), [0]);
  assert.deepEqual(selected("GenuineIntel", intel, "GenuineIntel-6-85-7", "GenuineIntel-6-85-4"), [0, 1]);
  assert.deepEqual(selected("GenuineIntel", intel, "GenuineIntel-6-143-4"), [2]);
  assert.deepEqual(selected("GenuineIntel", intel, "GenuineIntel-6-85-70", "AuthenticAMD-6-85-7"), []);
  const container = (signature: number): Buffer =>
    Buffer.from(new Uint32Array([0x414d44, 0, 32, signature, 0, 0, 0, 0, 0, 0, 0, 1, 4, signature]).buffer);
  const amd = [container(0x830f10), container(0xa00f11)];
  assert.deepEqual(selected("AuthenticAMD", amd, "AuthenticAMD-25-17-1"), [1]);
  assert.deepEqual(
    selected("AuthenticAMD", [...amd, Buffer.from("new format")], "AuthenticAMD-25-17-1"),
    [0, 1, 2],
  );
});

test("an initrd that is truncated, extended or in gzip is not taken apart", async () => {
  const whole = wholeInitrd();
  const others = [gzipSync(whole), Buffer.concat([whole, Buffer.from("070701")])];
  for (let length = 0; length < whole.length - 3; length += 7) others.push(whole.subarray(0, length));
  for (const bytes of others) await assert.rejects(splitInitrd(bytes), { name: "AppError" });
});

function openStore(t: TestContext, limits = {}) {
  const directory = join(temporaryDirectory(t), "initrds");
  const image = { initrd: `${directory}.img`, builtAtMs: 1 };
  writeFileSync(image.initrd, wholeInitrd());
  const warnings: string[] = [];
  const log = { ...silentLog, warn: ({ error }: { error?: string }) => void warnings.push(error ?? "") };
  const clock = { ms: 0 };
  const open = () =>
    new SmallInitrdStore(directory, log, () => clock.ms, { ...smallInitrdLimits, spareBytes: 0, ...limits });
  return { store: open(), open, image, directory, warnings, clock };
}

test("machines that need the same modules share a file, whose name is the same after a restart", async (t) => {
  const { store, open, image, directory } = openStore(t);
  const kinds = [machine(deviceAliases.bnx2x), machine(deviceAliases.bnx2x, "usb:v1D6Bp0002"), machine()];
  const [first, second, third] = await Promise.all(kinds.map((each) => store.get(image, each)));
  assert.equal(first, second);
  assert.deepEqual(modulesIn(readFileSync(third?.path ?? "")), always);
  assert.equal(readdirSync(directory).length, 2);
  // A head that is killed may leave an incomplete file.
  writeFileSync(first?.path ?? "", "incomplete");
  const again = await open().get(image, machine(deviceAliases.bnx2x));
  assert.equal(again?.id, first?.id);
  assert.ok(modulesIn(readFileSync(again?.path ?? "")).includes("bnx2x"));
  assert.equal(readdirSync(directory).length, 1);
});

test("a deleted file is made again", async (t) => {
  const { store, image, directory } = openStore(t);
  await store.get(image, machine());
  rmSync(directory, { recursive: true });
  assert.ok(existsSync((await store.get(image, machine()))?.path ?? ""));
});

test("at the limit, only a file that has long been unused is replaced", async (t) => {
  const { store, image, directory, clock, warnings } = openStore(t, { files: 1 });
  assert.ok(await store.get(image, machine()));
  assert.equal(await store.get(image, machine(deviceAliases.tg3)), undefined);
  assert.match(warnings.join(), /which is the limit/);
  clock.ms += smallInitrdLimits.unusedMs;
  const next = await store.get(image, machine(deviceAliases.tg3));
  assert.deepEqual(readdirSync(directory), [`${next?.id}.img`]);
});

test("a full or unusable disk gives no small initrd, and is tried again only after a pause", async (t) => {
  const full = openStore(t, { spareBytes: 2 ** 60 });
  assert.equal(await full.store.get(full.image, machine()), undefined);
  assert.match(full.warnings.join(), /are free in/);
  const { store, image, directory, warnings, clock } = openStore(t);
  writeFileSync(directory, "");
  for (let count = 0; count < 3; count += 1) assert.equal(await store.get(image, machine()), undefined);
  assert.equal(warnings.length, 1);
  rmSync(directory);
  clock.ms += smallInitrdLimits.retryMs;
  assert.ok(await store.get(image, machine()));
});

test("the initrd reboots for another CPU in any socket, and for a driver only until the network is up", async (t) => {
  const directory = temporaryDirectory(t);
  const scripts = join(import.meta.dirname, "../../../../images/common/dracut/96provision");
  const place = (name: string): string => join(directory, name);
  mkdirSync(place("bin"));
  writeFileSync(place("bin/provision-retry-whole"), readFileSync(join(scripts, "retry-whole.sh")), {
    mode: 0o755,
  });
  // This is what the command does in udev's sandbox.
  writeFileSync(place("bin/reboot"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
  const env = {
    PATH: `${place("bin")}:/usr/bin`,
    PROC: directory,
    RUN: directory,
    KMSG: place("kmsg"),
    CPUS: place("cpus"),
  };
  const reboots = async (script: string): Promise<boolean> => {
    rmSync(place("sysrq-trigger"), { force: true });
    await execa("sh", ["-c", script], { env, reject: false });
    return existsSync(place("sysrq-trigger"));
  };
  const cpu = (stepping: number): string =>
    `processor\t: 0\nvendor_id\t: GenuineIntel\ncpu family\t: 6\nmodel\t\t: 85\nmodel name\t: Xeon\nstepping\t: ${stepping}\n\n`;
  const check = `. ${scripts}/check-cpu.sh`;
  writeFileSync(place("cpuinfo"), cpu(7) + cpu(4));
  assert.equal(await reboots(check), false, "a whole initrd has no list of CPUs");
  writeFileSync(env.CPUS, "GenuineIntel-6-85-4 GenuineIntel-6-85-7\n");
  assert.equal(await reboots(check), false);
  writeFileSync(env.CPUS, "GenuineIntel-6-85-7\n");
  assert.equal(await reboots(check), true);
  assert.match(readFileSync(env.KMSG, "utf8"), /has no microcode for the CPU GenuineIntel-6-85-4; rebooting/);
  assert.equal(await reboots("provision-retry-whole 'driver tg3'"), true);
  writeFileSync(place("provision-online"), "");
  assert.equal(await reboots("provision-retry-whole 'driver tg3'"), false);
});
