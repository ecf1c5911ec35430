import type { Rack, RackHost } from "./netns.ts";
import { seededRandom } from "../general/seed.ts";

/** Rules for what comes in (a sender whose own output drops would see an error) and for what goes out; they replace all others. */
export async function filter(
  rack: Rack,
  host: RackHost,
  rules: { arrive?: string; leave?: string },
): Promise<void> {
  const chains = Object.entries(rules).flatMap(([name, rule]) => [
    `add chain ip loss ${name} { type filter hook ${name === "arrive" ? "input" : "output"} priority 0; }`,
    `add rule ip loss ${name} ${rule}`,
  ]);
  await rack.exec(host, ["nft", ["flush ruleset", "add table ip loss", ...chains].join("; ")]);
}

const random = seededRandom();

/** Matches `perMille` of every thousand UDP datagrams, at positions that are the same in every run. */
function some(perMille: number): string {
  const positions = new Set<number>();
  while (positions.size < perMille) positions.add(Math.floor(random() * 1000));
  return `meta l4proto udp numgen inc mod 1000 { ${[...positions].join(", ")} }`;
}

export const lose = (perMille: number): string => `${some(perMille)} drop`;

/** Spares TFTP's acknowledgement of block 0: without it the head repeats its OACK, and atftp fails on a second OACK. */
export const loseButAck0 = (perMille: number): string =>
  `meta l4proto udp @th,64,32 != 0x00040000 ${lose(perMille)}`;

export const double = (perMille: number, to: string, device: string): string =>
  `${some(perMille)} dup to ${to} device "${device}"`;

/**
 * Between the head and its only client every 37th datagram of each way takes a lane that lets ten pass in a second, and those behind it
 * overtake it. By HTB, since not every kernel has netem. @returns what ends that, and tells how often the lanes held one back
 */
export async function reorder(rack: Rack, client: RackHost): Promise<() => Promise<number>> {
  const run = async (host: RackHost, line: string): Promise<string> =>
    (await rack.exec(host, line.split(" "))).stdout;
  const [port] = JSON.parse(await run(rack.head, `ip -j link show master ${rack.head.device}`)) as {
    ifname: string;
  }[];
  // A TFTP window leaves as one message: the bridge cuts it up, and its port sees each block.
  await run(rack.head, `ip link set ${rack.head.device} gso_max_segs 1`);
  const ways = [
    [rack.head, port?.ifname],
    [client, client.device],
  ] as const;
  for (const [host, device] of ways) {
    await run(host, `tc qdisc add dev ${device} root handle 1: htb`);
    await run(
      host,
      `tc class add dev ${device} parent 1: classid 1:1 htb rate 120kbit mpu 1500 burst 1 cburst 1`,
    );
    const chain = `type filter hook egress device "${device}" priority 0; meta l4proto udp numgen inc mod 37 == 9 meta priority set "1:1";`;
    await rack.exec(host, ["nft", `table netdev late { chain leave { ${chain} }; }`]);
  }
  return async () => {
    let held = 0;
    for (const [host, device] of ways) {
      held += Number(/overlimits (\d+)/.exec(await run(host, `tc -s class show dev ${device}`))?.[1]);
      await run(host, "nft delete table netdev late");
      await run(host, `tc qdisc delete dev ${device} root`);
    }
    await run(rack.head, `ip link set ${rack.head.device} gso_max_segs 65535`);
    return held;
  };
}
