import type { Rack } from "../network/netns.ts";

/** Runs BusyBox's DHCP client once on a client of the rack. Returns the leased address, or "" if there is none. */
export async function leaseByUdhcpc(rack: Rack, client: string, tries = 30): Promise<string> {
  const host = rack.client(client);
  const flags = ["-i", host.device, "-n", "-q", "-f", "-t", String(tries), "-T", "1", "-s", "/bin/true"];
  const { stdout, stderr } = await rack.exec(host, ["busybox", "udhcpc", ...flags], { reject: false });
  return /lease of ([\d.]+) obtained/.exec(stdout + stderr)?.[1] ?? "";
}
