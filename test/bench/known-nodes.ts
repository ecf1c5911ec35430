import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { afterReport } from "../../server/netboot/boot/initrd-record.ts";
import { deviceAliases } from "../support/images/whole-initrd.ts";
import { firstNodeMac } from "./head.ts";

/** These stand for three generations of servers. Each has a SATA and a USB controller besides its NICs. */
const servers = [
  { cpu: "GenuineIntel-6-85-7", nics: ["tg3", "mlx5_core"] },
  { cpu: "GenuineIntel-6-143-8", nics: ["tg3", "ice"] },
  { cpu: "AuthenticAMD-25-1-1", nics: ["bnx2x", "mlx5_core"] },
] as const;

/** Stores what the head would know if each node had booted before. The nodes are the three kinds of server in turn. */
export function makeNodesKnown(stateDirectory: string): void {
  using database = new DatabaseSync(join(stateDirectory, "provision.db"));
  const insert = database.prepare("insert into node_initrds (node_id, value) values (?, ?)");
  database.exec("begin");
  for (const [index, { id }] of database.prepare("select id from nodes order by name").all().entries()) {
    const { cpu, nics } = servers[index % servers.length] ?? servers[0];
    const mac = (firstNodeMac + index).toString(16).replaceAll(/(..)(?=.)/g, "$1:");
    const devices = [...nics, "ahci", "xhci_pci"] as const;
    const hardware = {
      identifiers: { cpus: [cpu], devices: devices.map((driver) => deviceAliases[driver]) },
      nics: nics.map((driver, port) => ({ name: `eth${port}`, mac, driver, port, linkUp: true })),
    };
    insert.run(Number(id), JSON.stringify(afterReport(undefined, hardware, undefined)));
  }
  database.exec("commit");
}
