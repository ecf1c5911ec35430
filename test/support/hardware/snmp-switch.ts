import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

export const snmpSecrets = {
  v2c: "community: 00c0mmunity\n",
  v3: "user: head\nauth: SHA256\nauthPassword: auth-s3cret\nprivacyPassword: privacy-s3cret\n",
};

export async function freeUdpPort(): Promise<number> {
  await using socket = createSocket("udp4").bind(0, "127.0.0.1");
  await once(socket, "listening");
  return socket.address().port;
}

type SwitchOptions = {
  /** The MAC addresses by port name. */
  ports: Readonly<Record<string, readonly string[]>>;
  udpPort: number;
  /** `q`: Q-BRIDGE-MIB. `d`: BRIDGE-MIB. `cisco`: BRIDGE-MIB, and only for the community of VLAN 10. */
  table?: "q" | "d" | "cisco";
  /** Further rows below mib-2, in the syntax of snmpd's `override`. */
  moreRows?: readonly string[];
};

/** Runs Debian's snmpd on the loopback interface of this or another network namespace, with the tables of a switch. Returns a function that stops it. */
export async function startSwitch(
  t: TestContext,
  namespace: string | undefined,
  { ports, udpPort, table = "q", moreRows = [] }: SwitchOptions,
): Promise<() => Promise<unknown>> {
  const directory = temporaryDirectory(t);
  const rows = Object.entries(ports).flatMap(([name, macs], index) => {
    // As on real switches, the number of a bridge port differs from that of its interface.
    const [port, ifIndex] = [index + 1, 10_101 + index];
    const column = table === "q" ? "17.7.1.2.2.1.2.10" : "17.4.3.1.2";
    return [
      `31.1.1.1.1.${ifIndex} octet_str "${name}"`,
      `2.2.1.2.${ifIndex} octet_str "${name.replace(/^Gi/, "GigabitEthernet")}"`,
      `17.1.4.1.2.${port} integer ${ifIndex}`,
      ...macs.map(
        (mac) => `${column}.${Buffer.from(mac.replaceAll(":", ""), "hex").join(".")} integer ${port}`,
      ),
    ];
  });
  const lines = [
    "view interfaces included .1.3.6.1.2.1.2",
    "view interfaces included .1.3.6.1.2.1.31",
    ...(table === "cisco"
      ? ["rocommunity 00c0mmunity 127.0.0.1 -V interfaces", "rocommunity 00c0mmunity@10"]
      : ["rocommunity 00c0mmunity"]),
    "createUser head SHA-256 auth-s3cret AES privacy-s3cret",
    "rouser head priv",
    ...[...rows, ...moreRows].map((row) => `override .1.3.6.1.2.1.${row}`),
  ];
  writeFileSync(join(directory, "switch.conf"), `${lines.join("\n")}\n`);
  mkdirSync(join(directory, "state"));
  const inside = (...argv: string[]) =>
    execa("env", [...(namespace === undefined ? [] : ["ip", "netns", "exec", namespace]), ...argv], {
      reject: false,
      env: { MIBS: "", SNMP_PERSISTENT_DIR: join(directory, "state") },
    });
  const modules = "override,vacm_conf,usmConf,usmStats,usmUser,snmpEngine";
  const child = inside(
    "snmpd",
    "-f",
    "-C",
    "-c",
    join(directory, "switch.conf"),
    "-I",
    modules,
    "-Lf",
    "/dev/null",
    `udp:127.0.0.1:${udpPort}`,
  );
  const stop = (): Promise<unknown> => (child.kill("SIGKILL"), child);
  t.after(stop);
  await until("snmpd to listen", async () =>
    (await inside("ss", "-lnu")).stdout.includes(`127.0.0.1:${udpPort} `),
  );
  return stop;
}
