import { execFileSync } from "node:child_process";
import { existsSync, globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { runtimePlace } from "../../../server/state/model/image-system.ts";
import { type CpioEntry, newcArchive } from "../../../server/base/lib/cpio.ts";
import { debianImage, imageProgram } from "../images/image-programs.ts";

const root = join(debianImage, "rootfs");

const programs =
  `sh cat dd ls rm ln mkdir grep sleep date sync dmesg fallocate insmod mount umount mdadm blkid wipefs sfdisk partx blockdev
  mkfs.ext4 e2fsck resize2fs mkswap swapon swapoff`.split(/\s+/);

const drivers = "vmgenid crc32c_generic virtio_pci virtio_scsi sd_mod ext4 raid0 raid1 raid10 raid456".split(
  " ",
);

const read = (path: string): Buffer => readFileSync(join(root, path));
const file = (path: string, content: Uint8Array): CpioEntry => ({ kind: "file", path, mode: 0o755, content });

/** Returns the modules in the order of loading, with the options that the image gives them, such as `start_ro=1` of md. */
export function imageModules(names: string[]): { name: string; options: string; content: Buffer }[] {
  const [directory = ""] = globSync("usr/lib/modules/*", { cwd: root });
  const nameOf = (path: string): string => basename(path, ".ko.xz").replaceAll("-", "_");
  const lines = String(read(`${directory}/modules.dep`)).split("\n");
  const needs = new Map(lines.map((line) => line.split(/:? |:/)).map((paths) => [nameOf(paths[0]), paths]));
  const paths = new Set(names.flatMap((name) => needs.get(name)?.filter(Boolean).toReversed() ?? []));
  const settings = globSync("{etc,usr/lib}/modprobe.d/*.conf", { cwd: root }).map(read).join("\n");
  return [...paths].map((path) => ({
    name: nameOf(path),
    options: new RegExp(`^options ${nameOf(path)} (.*)`, "m").exec(settings)?.[1] ?? "",
    content: execFileSync("xz", ["-dc", join(root, directory, path)], { maxBuffer: Infinity }),
  }));
}

export function librariesOf(program: string): string[] {
  const [loader, flag, directory] = imageProgram("sh");
  const args = [flag, `${directory}:${directory}/systemd`, "--list", join(root, program)];
  const listed = execFileSync(loader, args, { encoding: "utf8" });
  return [...listed.matchAll(/\tlib\S+ => (\S+)/g)].map(([, path]) => path.slice(root.length));
}

/** Packs a bundled driver with the storage programs and modules of debian-13. The whole image would take much longer to unpack. */
export function storageInitrd(driver: Uint8Array, udev: boolean): Uint8Array {
  const executables = [
    runtimePlace,
    ...programs.map((name) => `/usr/${existsSync(join(root, "usr/sbin", name)) ? "sbin" : "bin"}/${name}`),
    ...(udev ? ["/usr/bin/udevadm", "/usr/lib/udev/scsi_id"] : []),
  ];
  const rules = globSync("usr/lib/udev/rules.d/*-{md-raid-*,block,persistent-storage}.rules", { cwd: root });
  const copied = new Set([
    ...executables,
    ...executables.flatMap(librariesOf),
    ...rules.map((path) => `/${path}`),
    "/etc/mke2fs.conf",
    "/etc/mdadm/mdadm.conf",
  ]);
  const loaded = imageModules(drivers);
  const init = [
    "#!/bin/sh",
    "export PATH=/usr/sbin:/usr/bin",
    "mount -t devtmpfs dev /dev; mount -t proc proc /proc; mount -t sysfs sys /sys",
    ...loaded.map(({ name, options }) => `insmod /modules/${name}.ko ${options}`),
    ...(udev ? ["/systemd-udevd --daemon --resolve-names=never"] : []),
    // Code that V8 compiles at run time costs the emulator more than it saves.
    `${runtimePlace} --jitless /driver.mjs`,
  ];
  const links = {
    "/bin": "usr/bin",
    "/sbin": "usr/sbin",
    "/etc/mtab": "/proc/mounts",
    "/systemd-udevd": "usr/bin/udevadm",
  };
  return newcArchive([
    ...[...copied].map((path) => file(path, read(path))),
    ...loaded.map(({ name, content }) => file(`/modules/${name}.ko`, content)),
    ...["/dev", "/proc", "/sys", "/run", "/tmp"].map((path) => ({ kind: "directory", path, mode: 0o755 })),
    ...Object.entries(links).map(([path, target]) => ({ kind: "symlink", path, target })),
    file("/lib64/ld-linux-x86-64.so.2", read("usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2")),
    file("/driver.mjs", driver),
    file("/init", Buffer.from(init.join("\n"))),
  ]).subarray();
}
