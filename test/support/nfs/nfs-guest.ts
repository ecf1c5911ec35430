import { copyFileSync, globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { execa } from "execa";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { inNamespace } from "../../../server/state/host/namespace.ts";
import { scaled, timeFactor } from "../general/time-limit.ts";

/** What a guest does, in bash, before it powers off: its files lie in `/`. */
const initOf = (script: string): string => `#!/bin/bash
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs -o mode=0755 run /run
mount -t tmpfs tmp /tmp
ip link set lo up
insmod /veth.ko.xz
echo # SeaBIOS leaves its last line open
${script}
poweroff -f
`;

// $1: the root directory, $2: where the other files lie and the archive goes. The kernel unpacks one archive after the
// other; the guest needs no drivers but the loop device and the device mapper, and the others are most of the image's size.
const packing = `set -e -o pipefail
cd "$1"
drivers='./usr/lib/modules/*/kernel/drivers'
find . -path ./boot -prune -o -path "$drivers/*" ! -path "$drivers/md*" ! -path "$drivers/block*" -prune -o -print0 |
  cpio --null --create --format=newc --quiet > "$2/../initrd"
cd "$2"
ls | cpio --create --format=newc --quiet >> ../initrd
`;

// The unpacked files may take only half of the memory that the initrd leaves free.
const guest =
  "-M q35 -accel tcg,tb-size=128 -cpu max,-erms,-fsrm,-la57 -m 2400 -nographic -no-reboot -device virtio-rng-pci";

/** Bundles a driver with all that it imports into one file. `name` is relative to this folder. */
export async function bundleDriver(name: string, outfile: string): Promise<void> {
  await build({
    entryPoints: [fileURLToPath(import.meta.resolve(`./${name}`))],
    bundle: true,
    platform: "node",
    format: "esm",
    outfile,
    logLevel: "error",
  });
}

/**
 * Boots the node image debian-13 as a guest without network or disks, all of it in the initrd: a real kernel with nfsd and an NFS client, for
 * machines whose own has neither. `lay` puts files into what will be the guest's root directory. Returns what its console said.
 * With `network`, the guest has an e1000 NIC on that tap device, but no driver for it.
 */
export async function runInGuest(
  lay: (directory: string) => Promise<unknown>,
  script: string,
  timeoutMs: number,
  network?: { namespace: string; tap: string },
): Promise<string> {
  const store =
    process.env["PROVISION_IMAGE_STORE"] ??
    process.env["PROVISION_TEST_IMAGES"] ??
    "/var/lib/provision/images";
  const image = createImageCatalog(store).find("debian-13");
  if (image === undefined) throw new Error(`no debian-13 in ${store}: provision build-image debian-13`);
  const directory = mkdtempSync(path.join(tmpdir(), "provision-nfs-guest-"));
  const files = path.join(directory, "files");
  try {
    await execa("mkdir", [files]);
    writeFileSync(path.join(files, "init"), initOf(script), { mode: 0o755 });
    const [veth = ""] = globSync(path.join(image.root, "usr/lib/modules/*/kernel/drivers/net/veth.ko.xz"));
    copyFileSync(veth, path.join(files, "veth.ko.xz"));
    // server/paths.ts, which the bundled drivers import, reads the version from this file.
    writeFileSync(path.join(files, "package.json"), JSON.stringify({ version: "0.0.0" }));
    await lay(files);
    await execa("bash", ["-c", packing, "pack", image.root, files]);
    const words = ["-kernel", image.kernel, "-initrd", path.join(directory, "initrd")];
    // The kernel passes this argument to init as an environment variable.
    const factor = `PROVISION_TEST_TIME_FACTOR=${timeFactor()}`;
    const kernel = ["-append", `rdinit=/init console=ttyS0 quiet mitigations=off clearcpuid=cx16 ${factor}`];
    const nic =
      network === undefined ? "none" : `tap,model=e1000,ifname=${network.tap},script=no,downscript=no`;
    const qemu = ["qemu-system-x86_64", ...guest.split(" "), "-nic", nic, ...words, ...kernel];
    const [file = "", ...args] = network === undefined ? qemu : inNamespace(network.namespace, qemu);
    const { stdout } = await execa(file, args, {
      timeout: scaled(timeoutMs),
      stdin: "ignore",
    });
    return stdout;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The JSON of a console's line that begins with this word; throws with the end of what was said. */
export function jsonAfter(console: string, word: string): unknown {
  const line = console.split(/\r?\n/).find((each) => each.startsWith(`${word}{`));
  if (line === undefined) throw new Error(`no ${word}; the console said:\n${console.slice(-4000)}`);
  return JSON.parse(line.slice(word.length));
}
