// Runs on a client: `failover-driver.ts RELAY SERVER [NFS-FILE]`. It prints the time of each lease and of each NFS read.
import { setTimeout as sleep } from "node:timers/promises";
import type { Ipv4 } from "../../server/base/lib/ipv4.ts";
import { DhcpLoad } from "../support/dhcp/dhcp-load.ts";
import { fileHandle, readByHandle } from "../support/nfs/nfs-client.ts";

const [relay, server, file] = process.argv.slice(2) as [Ipv4, Ipv4, string | undefined];
const print = (service: string): void => void process.stdout.write(`${service} ${Date.now()}\n`);

await new DhcpLoad({
  device: "eth0",
  relay,
  server,
  exchangesPerSecond: 20,
  clients: 100,
  // Kea counts a client as unanswered only after it has tried for 10 s.
  waitedSeconds: 11,
  onAcknowledged: () => print("DHCP"),
}).start();

if (file !== undefined) {
  // Each read has its own connection, so the figure excludes the time that a client takes to give up the old one.
  const route = { address: server, from: relay };
  let handle = "";
  while (handle === "")
    handle =
      (await sleep(200)
        .then(() => fileHandle(route, file))
        .catch(() => undefined)) ?? "";
  setInterval(() => {
    readByHandle(route, handle, 0).then(
      (result) => typeof result === "string" && print("NFS"),
      () => undefined,
    );
  }, 100);
}
