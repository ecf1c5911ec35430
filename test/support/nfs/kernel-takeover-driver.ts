import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { promisify } from "node:util";
import { PortableRoots } from "../../../server/netboot/nfs/portable-roots.ts";
import { mountedRoots, type RootFile } from "../../../server/netboot/nfs/root-mounts.ts";
import { kernelNfsServer } from "./kernel-nfs-server.ts";

// Runs in a guest (nfs-guest.ts), and plays two heads one after the other. It prints each event, and continues when the test
// connects to port 7000.

const { address, subnet, image } = JSON.parse(readFileSync("/settings.json", "utf8")) as {
  address: string;
  subnet: string;
  image: RootFile;
};
const shell = (script: string): Promise<unknown> => promisify(execFile)("bash", ["-ec", script]);
const control = createServer((socket) => socket.end()).listen(7000);

/** Starts a head with a host name, a file system, a copy of the root file and a MAC address of its own. */
async function startHead(number: number) {
  const base = `/run/head${number}`;
  const squashfs = `${base}/images/rootfs.squashfs`;
  await shell(`mkdir ${base}; mount -t tmpfs -o mode=0755 head ${base}; mkdir ${base}/images; cp /rootfs.squashfs ${squashfs}
    echo head${number} > /proc/sys/kernel/hostname; echo 1 > /proc/sys/net/ipv4/conf/eth0/arp_notify
    ip link set eth0 address 52:54:00:77:ee:0${number}; ip address replace ${address}/24 dev eth0; ip link set eth0 up`);
  const roots = { mounts: new PortableRoots(true), wanted: () => [{ ...image, squashfs }] };
  const { server } = kernelNfsServer(base, address, subnet, [], roots, {
    isMember: true,
    nfs: { backend: "kernel", clients: "subnet" },
  });
  await server.start();
  if (mountedRoots().length === 0) throw new Error(server.status().message);
  await once(control, "connection");
  // The link goes first, so that the node sees no connection close.
  await shell("ip link set eth0 down");
  await server.stop();
  rmSync(squashfs);
}

// The guest has no udev, which would create /dev/loop-control.
await shell("modprobe loop");
await startHead(1);
// nfsdcld still has the node's record, as on a head that was active before. The loop devices get other numbers.
await shell("losetup --find --read-only /settings.json 2>/dev/null; sleep 3");
await startHead(2);
const { stdout } = await promisify(execFile)("dmesg");
process.stdout.write(
  `kernel ${JSON.stringify({ log: stdout.split("\n").filter((line) => /nfsd/i.test(line)) })}\n`,
);
process.exit(0);
