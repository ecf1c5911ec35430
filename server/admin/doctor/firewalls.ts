import { type Ipv4, parseSubnet, subnetContains } from "../../base/lib/ipv4.ts";

// Reads what firewalld and ufw let in from the nodes, from the output of their own commands.

export type OpenPort = { port: number; protocol: "tcp" | "udp" };

/** Packets of the nodes. `from` is the head's address, and stands for its whole subnet. It is absent for DHCP, which is broadcast. */
export type Traffic = OpenPort & { device: string; from?: Ipv4 };

export type Firewall = {
  name: string;
  accepts: (traffic: Traffic) => boolean;
  /** Returns whether connections from an interface are passed on to other networks. */
  forwards: (device: string, from: Ipv4) => boolean;
  /** Returns the command that accepts everything from an interface, including the traffic `closed`. */
  trustCommand: (device: string, forwarding: boolean, closed: readonly Traffic[]) => string;
  /** Returns the command that accepts only some ports. */
  openCommand: (device: string, ports: readonly Traffic[]) => string;
};

/** Runs the firewall's command, and returns its output, or undefined if it fails. */
export type Query = (...args: string[]) => Promise<string | undefined>;

/** Returns the rules of firewalld if it is running. Rich rules and policies are not evaluated. */
export async function readFirewalld(query: Query): Promise<Firewall | undefined> {
  const defaultZone = await query("--get-default-zone");
  const listing = defaultZone === undefined ? undefined : await query("--list-all-zones");
  if (listing === undefined) return undefined;
  const zones = listing
    .trim()
    .split(/\n(?=\S)/)
    .map((text) => ({ name: /^\S*/.exec(text)?.[0], text }))
    .filter(
      ({ name, text }) =>
        name === defaultZone || [...field(text, "interfaces"), ...field(text, "sources")].length > 0,
    );
  const servicePorts = new Map<string, string[]>();
  for (const service of new Set(zones.flatMap(({ text }) => field(text, "services"))))
    servicePorts.set(service, field((await query(`--info-service=${service}`)) ?? "", "ports"));
  const sourceZone = (from?: Ipv4) =>
    zones.find(({ text }) => field(text, "sources").some((source) => covers(source, from)));
  const zoneOf = (device: string, from?: Ipv4) =>
    sourceZone(from) ??
    zones.find(({ text }) => field(text, "interfaces").includes(device)) ??
    zones.find(({ name }) => name === defaultZone);
  const isTrusted = (text = ""): boolean => field(text, "target").includes("ACCEPT");
  const additions = (ports: readonly Traffic[]): string[] =>
    [...Map.groupBy(ports, ({ device, from }) => zoneOf(device, from)?.name)].map(
      ([zone, own]) =>
        `--zone=${zone} ${own.map(({ port, protocol }) => `--add-port=${port}/${protocol}`).join(" ")}`,
    );
  return {
    name: "firewalld",
    accepts: (traffic) => {
      const text = zoneOf(traffic.device, traffic.from)?.text ?? "";
      const ports = [
        ...field(text, "ports"),
        ...field(text, "services").flatMap((each) => servicePorts.get(each) ?? []),
      ];
      return (
        isTrusted(text) ||
        field(text, "protocols").includes(traffic.protocol) ||
        ports.some((each) => hasPort(each, traffic))
      );
    },
    forwards: (device) => isTrusted(zoneOf(device)?.text),
    // A zone that has the nodes' subnet as a source takes precedence over the zone of their interface.
    trustCommand: (device, _, closed) =>
      permanently([
        `--zone=trusted --change-interface=${device}`,
        ...additions(closed.filter(({ from }) => sourceZone(from) !== undefined)),
      ]),
    openCommand: (_, ports) => permanently(additions(ports)),
  };
}

function permanently(changes: readonly string[]): string {
  return [...changes.map((each) => `firewall-cmd --permanent ${each}`), "firewall-cmd --reload"].join(" && ");
}

/** Returns the words of a line such as `  ports: 67/udp 69/udp`. */
function field(text: string, name: string): string[] {
  return new RegExp(`^ +${name}:(.*)$`, "m").exec(text)?.[1]?.match(/\S+/g) ?? [];
}

/** Returns the rules of ufw if it is active. Rules in its files `before.rules` and `after.rules` are not evaluated. */
export async function readUfw(query: Query): Promise<Firewall | undefined> {
  const status = await query("status", "verbose");
  if (status?.startsWith("Status: active") !== true) return undefined;
  const rules = [...status.matchAll(/^(\S.*?) +(ALLOW|LIMIT|DENY|REJECT) (IN|FWD) +([^#\n]+)/gm)]
    .filter(([line]) => !line.includes("(v6)"))
    .map(([, to = "", action = "", direction, from = ""]) => ({
      direction,
      allows: action === "ALLOW" || action === "LIMIT",
      to: ufwEnd(to),
      from: ufwEnd(from),
    }));
  const on = (direction: string, device: string, address: Ipv4 | undefined) =>
    rules.filter(
      ({ to, from, ...rule }) =>
        rule.direction === direction &&
        ((direction === "IN" ? to : from).device ?? device) === device &&
        from.ports === undefined &&
        (from.address === undefined || covers(from.address, address)),
    );
  return {
    name: "ufw",
    accepts: (traffic) =>
      on("IN", traffic.device, traffic.from).find(
        ({ to, from }) =>
          (to.ports === undefined || hasPort(to.ports, traffic)) &&
          (to.protocol ?? from.protocol ?? traffic.protocol) === traffic.protocol &&
          (to.address === undefined ||
            to.address === (traffic.from ?? "255.255.255.255") ||
            covers(to.address, traffic.from)),
      )?.allows ?? status.includes("allow (incoming)"),
    forwards: (device, address) =>
      on("FWD", device, address).some(
        ({ allows, to }) => allows && to.address === undefined && to.ports === undefined,
      ) || status.includes("allow (routed)"),
    // The first matching rule wins, so the new ones go first.
    trustCommand: (device, forwarding) =>
      `ufw prepend allow in on ${device}${forwarding ? ` && ufw route prepend allow in on ${device}` : ""}`,
    openCommand: (device, ports) =>
      [...Map.groupBy(ports, ({ protocol }) => protocol)]
        .map(
          ([protocol, own]) =>
            `ufw prepend allow in on ${device} proto ${protocol} to any port ${own.map(({ port }) => port).join(",")}`,
        )
        .join(" && "),
  };
}

/** An absent part matches everything. */
type UfwEnd = Record<"address" | "protocol" | "ports" | "device", string | undefined>;

/** Reads the source or destination of a rule, such as `Anywhere/tcp on eth1`, `10.0.0.0/24 53` or `137,138/udp (Samba)`. */
function ufwEnd(text: string): UfwEnd {
  const [place = "", device] = text
    .replace(/ \(.*\)/, "")
    .trim()
    .split(" on ");
  const words = place.split(" ");
  const ports = words.find((word) => /^\d[\d,:]*(?:\/(?:tcp|udp))?$/.test(word));
  const [address, protocol] = words.find((word) => word !== ports)?.split(/\/(?=[a-z])/) ?? [];
  return { address: address === "Anywhere" ? undefined : address, protocol, ports, device };
}

/** `list` is a port, a range or a list of them, and may end with a protocol: `67/udp`, `60-70/udp`, `53,60:70`. */
function hasPort(list: string, { port, protocol }: OpenPort): boolean {
  const [ranges = "", only = protocol] = list.split("/");
  return (
    only === protocol &&
    ranges.split(",").some((range) => {
      const [first = 0, last = first] = range.split(/[-:]/).map(Number);
      return first <= port && port <= last;
    })
  );
}

function covers(source: string, address: Ipv4 | undefined): boolean {
  const subnet = parseSubnet(source);
  return subnet !== undefined && address !== undefined && subnetContains(subnet, address);
}
