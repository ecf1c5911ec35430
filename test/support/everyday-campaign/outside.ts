import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";

/** The site's DNS server, and a public one that lacks the site's names. */
export const forwarders = ["192.0.2.2", "192.0.2.3"];
export const outsidePort = 7000;

/** Closes the connections with these IDs. Returns the number of bytes that each open connection has echoed. */
export type Outside = (closed?: string[]) => Promise<Record<string, number>>;

/** Gives the head an uplink to a namespace that runs outside-driver.ts. It has no route to the nodes, so they need the NAT. */
export async function connectOutside(t: TestContext, headNamespace: string): Promise<Outside> {
  const script = `ip link add eth0 type veth peer name uplink netns "$0"
    ip -n "$0" address add 192.0.2.1/24 dev uplink; ip -n "$0" link set uplink up
    for each in ${forwarders.join(" ")}; do ip address add $each/24 dev eth0; done; ip link set eth0 up
    exec "$@"`;
  const driver = [process.execPath, join(import.meta.dirname, "outside-driver.ts"), ...forwarders];
  const child = spawn("unshare", ["--net", "sh", "-ec", script, headNamespace, ...driver, `${outsidePort}`], {
    stdio: ["ignore", "inherit", "inherit", "ipc"],
  });
  t.after(() => child.kill());
  await once(child, "message");
  return async (closed = []) => {
    child.send(closed);
    return (await once(child, "message"))[0];
  };
}

/** Resolves names at the head's DNS server. Returns the addresses of each name. */
export async function resolveAt(
  { namespace, address }: { namespace: string; address: string },
  names: string[],
): Promise<Map<string, string[]>> {
  const dig = ["dig", "+noall", "+answer", "+time=5", "+tries=1", `@${address}`, ...names];
  const { stdout } = await execa("nsenter", [`--net=/run/netns/${namespace}`, ...dig], { reject: false });
  const records = stdout.split("\n").map((line) => line.split(/\s+/));
  return new Map(
    names.map((name) => [name, records.filter(([owner]) => owner === `${name}.`).map((record) => record[4])]),
  );
}
