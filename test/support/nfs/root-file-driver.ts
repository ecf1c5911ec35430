import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";
import { rootDamage } from "../../../agent/node/problems/root-damage.ts";
import { rootFileMount } from "../../../server/netboot/nfs/exports.ts";
import { PortableRoots } from "../../../server/netboot/nfs/portable-roots.ts";
import { mountedRoots, type RootFile } from "../../../server/netboot/nfs/root-mounts.ts";
import { kernelNfsServer } from "./kernel-nfs-server.ts";
import { timeLimit } from "../general/time-limit.ts";

// Runs in a guest (nfs-guest.ts). The initrd's own script opens /rootfs.squashfs from the kernel's NFS server, and the server is then
// restarted and replaced. The last line of output is `root-file` and the observations as JSON.

const verity = JSON.parse(readFileSync("/verity.json", "utf8")) as NonNullable<RootFile["verity"]>;
const scripts = "/usr/lib/dracut/modules.d/96provision";

/** This process supervises the server, so it must not block on a read. */
async function shell(script: string): Promise<string> {
  return (await promisify(execFile)("bash", ["-c", script], timeLimit(90))).stdout.trim();
}

/** Creates a head with its own file system and its own copy of the root file. */
async function headOn(machine: string) {
  const base = `/run/${machine}`;
  mkdirSync(base);
  await shell(`mount -t tmpfs -o mode=0755 ${machine} ${base}`);
  const squashfs = path.join(base, "images/small/1/rootfs.squashfs");
  cpSync("/rootfs.squashfs", squashfs);
  const root: RootFile = { name: "small", version: "1", squashfs, verity };
  const mounts = new PortableRoots(true);
  const { server } = kernelNfsServer(base, "127.0.0.1", "127.0.0.0/8", [], { mounts, wanted: () => [root] });
  return { server, squashfs, file: mounts.pathOf(root) };
}

const lastLineOf = (name: string): Promise<string> => shell(`tail -n 1 /sysroot/${name} 2>&1 || true`);

// The guest has no udev, which would create /dev/loop-control.
await shell("modprobe loop");
const [first, second] = [await headOn("first"), await headOn("second")];
await first.server.start();
if (mountedRoots().length === 0) throw new Error(first.server.status().message);
const { source, options } = rootFileMount(first.server.exports, first.file);
await shell(`mkdir /sysroot; ln -s ${scripts}/provision-root.sh /usr/lib/
  getarg() { [ "$1" = provision.verity= ] && echo ${verity.rootHash}:${verity.dataBytes}; }
  . ${scripts}/nfs-file-root.sh lo nfsfile:${source}:${options} /sysroot || true`);
const atFirst = await lastLineOf("a");

await first.server.stop();
await first.server.start();
const afterRestart = await lastLineOf("b");

await first.server.stop();
rmSync(first.squashfs);
// The other machine has no record of this client.
rmSync("/var/lib/nfs/nfsdcld", { recursive: true, force: true });
// The very end of d shares a page with the squashfs's tables, which the guest has cached since the mount.
const bytes = readFileSync(second.squashfs);
bytes.write("X", bytes.indexOf("end of d") - 20_000);
writeFileSync(second.squashfs, bytes);
const waiting = lastLineOf("c");
await second.server.start();
const startedMs = performance.now();
const afterTakeover = await waiting;
const resumedMs = Math.round(performance.now() - startedMs);

const check = rootDamage();
const problemsBefore = check();
const damaged = await lastLineOf("d");
const problems = check();

await shell("umount /sysroot; DM_DISABLE_UDEV=1 dmsetup remove provision-root");
await second.server.stop();
const left = mountedRoots();
const seen = { atFirst, afterRestart, afterTakeover, resumedMs, problemsBefore, damaged, problems, left };
process.stdout.write(`root-file ${JSON.stringify(seen)}\n`);
process.exit(0);
