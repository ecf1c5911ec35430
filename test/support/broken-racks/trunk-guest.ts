import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { newcArchive } from "../../../server/base/lib/cpio.ts";
import { debianImage } from "../images/image-programs.ts";
import { jsonAfter } from "../nfs/nfs-guest.ts";
import { imageModules, librariesOf } from "../storage/storage-guest-initrd.ts";
import { scaled } from "../general/time-limit.ts";
import type { Result } from "./run.ts";
import type { Product } from "./scene.ts";

const programs = [
  "/usr/bin/sh",
  "/usr/bin/mount",
  "/usr/bin/mkdir",
  "/usr/sbin/insmod",
  "/usr/sbin/switch_root",
];
const drivers = "virtio_pci 9pnet_virtio 9p overlay veth bridge bonding 8021q".split(" ");
const machine =
  "-M q35 -accel tcg,tb-size=256 -cpu max,-erms,-fsrm,-la57 -m 2048 -nographic -no-reboot -nic none -device virtio-rng-pci";

function initrdOf(command: string): Uint8Array {
  const modules = imageModules(drivers);
  const init = `#!/usr/bin/sh
export PATH=/usr/sbin:/usr/bin:/sbin:/bin PROVISION_TEST_TIME_FACTOR=${scaled(5)}
mkdir /host /changes /new /proc; mount -t proc proc /proc
${modules.map(({ name }) => `insmod /${name}.ko`).join("\n")}
mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
mount -t tmpfs changes /changes; mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work root /new
mount -t proc proc /new/proc; mount -t sysfs sys /new/sys; mount -t devtmpfs dev /new/dev; mount -t tmpfs run /new/run
exec switch_root /new /bin/sh -c 'ln -s /proc/self/fd /dev/fd; ${command}'
`;
  const read = (path: string): Buffer => readFileSync(join(debianImage, "rootfs", path));
  const files = {
    ...Object.fromEntries([...programs, ...programs.flatMap(librariesOf)].map((path) => [path, read(path)])),
    ...Object.fromEntries(modules.map(({ name, content }) => [`/${name}.ko`, content])),
    "/lib64/ld-linux-x86-64.so.2": read("usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2"),
    "/init": Buffer.from(init),
  };
  return newcArchive(
    Object.entries(files).map(([path, content]) => ({ kind: "file", path, mode: 0o755, content })),
  ).subarray();
}

/** Runs `trunk-driver.ts` on Debian's kernel, because the host's may lack bonds and VLANs. The guest sees the host's files, and cannot change them. */
export async function runTrunkRack({ checkout }: Product): Promise<Result[]> {
  const directory = mkdtempSync(join(tmpdir(), "trunk-guest-"));
  try {
    const initrd = join(directory, "initrd");
    writeFileSync(
      initrd,
      initrdOf(`"${process.execPath}" "${join(import.meta.dirname, "trunk-driver.ts")}" "${checkout}"`),
    );
    const { stdout } = await execa(
      "qemu-system-x86_64",
      [
        machine.split(" "),
        ["-virtfs", "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap"],
        ["-kernel", join(debianImage, "vmlinuz"), "-initrd", initrd],
        // The kernel panics when the driver ends, which ends QEMU.
        ["-append", "console=ttyS0 quiet mitigations=off clearcpuid=cx16 norandmaps panic=1"],
      ].flat(),
      { stdin: "ignore", timeout: scaled(1_800_000) },
    );
    return (jsonAfter(stdout, "RESULTS") as { results: Result[] }).results;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
