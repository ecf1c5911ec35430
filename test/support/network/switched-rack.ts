import { createRack, type Rack, type RackHost } from "./netns.ts";

/** The head's NIC `lan0` is cabled to the bridge `sw` in the namespace `switch`. */
export type SwitchedRack = Rack & {
  switch: RackHost;
  /** Runs a shell script in a namespace, and returns its output. */
  sh: (host: RackHost, script: string) => Promise<string>;
  /** Cables a new NIC of a host to the switch. The switch's port has the NIC's name with the prefix `p`. */
  cable: (host: RackHost, nic: string, address?: string) => Promise<void>;
};

/** Creates a rack whose switch is outside the head, as a real one is. Each client's `eth0` leads nowhere, so use `cable`. */
export async function createSwitchedRack(clients: readonly string[] = []): Promise<SwitchedRack> {
  const rack = await createRack({
    networks: [{ name: "lan0", address: "10.77.0.1/24", cable: true }, { name: "unused" }],
    clients: ["switch", ...clients.map((name) => ({ name, network: "unused" }))],
  });
  const own = rack.client("switch");
  const sh: SwitchedRack["sh"] = async (host, script) =>
    (await rack.exec(host, ["sh", "-ec", script])).stdout;
  await sh(own, "ip link add sw up type bridge forward_delay 0 stp_state 0; ip link set eth0 master sw");
  // A new namespace inherits these settings from the machine. The reverse path filter gets systemd's default.
  await sh(
    rack.head,
    `cd /proc/sys/net/ipv4/conf
    for each in *; do echo 2 >$each/rp_filter; for name in ignore announce filter; do echo 0 >$each/arp_$name; done; done`,
  );
  const cable: SwitchedRack["cable"] = async (host, nic, address) => {
    await sh(host, `ip link add ${nic} up type veth peer name p${nic} netns ${own.namespace}`);
    if (address !== undefined) await sh(host, `ip address add ${address} dev ${nic}`);
    await sh(own, `ip link set p${nic} master sw up`);
  };
  return { ...rack, switch: own, sh, cable };
}
