import { type Ipv4, parseSubnet, subnetContains } from "../../base/lib/ipv4.ts";

// Reads what firewalld and ufw let in from the nodes, from the output of their own commands.

export type OpenPort = { port: number; protocol: "tcp" | "udp" };

/** Packets of the nodes. `from` is absent for DHCP, whose clients have no address yet. */
export type Traffic = OpenPort & { device: string; from?: Ipv4 };

export type Firewall = {
  name: string;
  accepts: (traffic: Traffic) => boolean;
  /** Returns whether connections from an interface are passed on to other networks. */
  forwards: (device: string) => boolean;
  /** Returns the command that accepts everything from an interface. */
  trustCommand: (device: string, forwarding: boolean) => string;
  /** Returns the command that accepts only some ports. */
  openCommand: (device: string, ports: readonly OpenPort[]) => string;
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
  const zoneOf = (device: string, from?: Ipv4) =>
    zones.find(({ text }) => field(text, "sources").some((source) => covers(source, from))) ??
    zones.find(({ text }) => field(text, "interfaces").includes(device)) ??
    zones.find(({ name }) => name === defaultZone);
  const isTrusted = (text = ""): boolean => field(text, "target").includes("ACCEPT");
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
    trustCommand: (device) =>
      `firewall-cmd --permanent --zone=trusted --change-interface=${device} && firewall-cmd --reload`,
    openCommand: (device, ports) => {
      const flags = ports.map(({ port, protocol }) => `--add-port=${port}/${protocol}`);
      return `firewall-cmd --permanent --zone=${zoneOf(device)?.name} ${flags.join(" ")} && firewall-cmd --reload`;
    },
  };
}

/** Returns the words of a line such as `  ports: 67/udp 69/udp`. */
function field(text: string, name: string): string[] {
  return new RegExp(`^ +${name}:(.*)$`, "m").exec(text)?.[1]?.match(/\S+/g) ?? [];
}

/** Returns the rules of ufw if it is active. Rules in its files `before.rules` and `after.rules` are not evaluated. */
export async function readUfw(query: Query): Promise<Firewall | undefined> {
  const status = await query("status", "verbose");
  if (status?.startsWith("Status: active") !== true) return undefined;
  const rules = [...status.matchAll(/^(\S.*?) +(ALLOW|LIMIT|DENY|REJECT) (IN|FWD) +(\S.*)$/gm)]
    .filter(([line]) => !line.includes("(v6)"))
    .map(([, to = "", action = "", direction, from = ""]) => ({
      direction,
      allows: action === "ALLOW" || action === "LIMIT",
      // The destination is an address, a list of ports or both.
      ports: /(?:^| )([\d,:]+(?:\/(?:tcp|udp))?)(?: |$)/.exec(to)?.[1],
      device: / on (\S+)/.exec(direction === "IN" ? to : from)?.[1],
      source: from.split(" ")[0] ?? "",
    }));
  const on = (direction: string, device: string) =>
    rules.filter((rule) => rule.direction === direction && (rule.device ?? device) === device);
  return {
    name: "ufw",
    accepts: (traffic) =>
      on("IN", traffic.device).find(
        ({ ports, source }) =>
          (ports === undefined || hasPort(ports, traffic)) &&
          (source === "Anywhere" || covers(source, traffic.from)),
      )?.allows ?? status.includes("allow (incoming)"),
    forwards: (device) => on("FWD", device).some(({ allows }) => allows) || status.includes("allow (routed)"),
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
