import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { sharedMount } from "../../server/netboot/nfs/exports.ts";
import { kernelNfsServer } from "./kernel-nfs-server.ts";

/**
 * The kernel's NFS server as the head runs it, three clients of it in network namespaces, and pairs of what one makes and another needs
 * (nfs-pairs.c), on a machine whose kernel has both:
 *
 *     node nfs-pairs-driver.mjs /nfs-pairs PAIRS [MOUNT OPTIONS INSTEAD]
 *
 * The head is the fourth of the machines. Prints `careless JSON`, of fifty pairs for which nothing is done, and `careful JSON`.
 */
const [program = "", pairs = "", options] = process.argv.slice(2);
const base = "/run/provision-nfs-pairs";
const { server, nodes, images, shared, served } = kernelNfsServer(base, "10.9.0.1", "10.9.0.0/16");
const clients = [1, 2, 3];

const run = (line: string): string =>
  execFileSync("sh", ["-c", line], { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });

mkdirSync(base, { recursive: true });
run(`mount -t tmpfs -o mode=0755 provision-nfs-pairs ${base}; ip address add 10.9.0.1/32 dev lo`);
mkdirSync(shared);
mkdirSync(images);
chmodSync(shared, 0o1777);
for (const client of clients) {
  run(`ip netns add c${client}; ip link add v${client} type veth peer name eth0 netns c${client}
    ip address add 10.9.${client}.1/24 dev v${client}; ip link set v${client} up
    ip -n c${client} address add 10.9.${client}.2/24 dev eth0; ip -n c${client} link set eth0 up; ip -n c${client} link set lo up
    ip -n c${client} route add default via 10.9.${client}.1`);
}

nodes.set(clients.map((client) => `10.9.${client}.2`));
await server.start();
while (!(await served())) await sleep(200);

const { source, options: asNodes } = sharedMount(server.exports);
/** Its own host name is what the server knows a client by. */
const commandOf = (client: number, manner: string): string => {
  const mount = `mount -t nfs4 -o ${options ?? asNodes},clientaddr=10.9.${client}.2 ${source} /mnt`;
  const inside = `hostname c${client}; ${mount} && exec ${program} client /mnt/${manner} ${manner}`;
  return `exec ip netns exec c${client} unshare --uts --mount sh -c '${inside}'`;
};
for (const [manner, count] of [
  ["careless", "50"],
  ["careful", pairs],
] as const) {
  const tree = path.join(shared, manner);
  mkdirSync(tree);
  chmodSync(tree, 0o777);
  const words = [
    ...clients.map((client) => commandOf(client, manner)),
    `exec ${program} client ${tree} ${manner}`,
  ];
  const result = execFileSync(program, ["run", count, ...words], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.stdout.write(`${manner} ${result}`);
}
await server.stop();
run(
  `for each in ${clients.map((client) => `c${client}`).join(" ")}; do ip netns delete $each; done; ip address delete 10.9.0.1/32 dev lo; umount -l ${base}`,
);
process.exit(0);
