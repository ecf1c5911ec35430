import { networkInterfaces } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { orUndefined } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { type Mac, parseMac } from "../../base/lib/mac.ts";
import { inBatches } from "../../base/lib/slices.ts";
import { openAddressProbe } from "../../base/net/address-probe.ts";
import type { Config } from "../../state/config/config.ts";
import { networkOf } from "../../state/model/network.ts";
import { ConflictCheck } from "./conflict-check.ts";

/** A batch fits in the buffers of the socket and of the switch. */
const batch = { size: 100, pauseMs: 10 };

/**
 * Returns the addresses at which a device replies, with its MAC address if it is on the head's segment. The result is empty if this
 * process cannot probe: without privileges, without a link, or on a machine that does not have the head's address.
 */
export async function probeAddresses(
  {
    interface: device,
    address,
    networks,
    isolation,
  }: Pick<Config, "interface" | "address" | "networks" | "isolation">,
  ips: readonly Ipv4[],
): Promise<Map<Ipv4, { mac?: Mac }>> {
  const found = new Map<Ipv4, { mac?: Mac }>();
  const interfaces = orUndefined(networkInterfaces) ?? {};
  const isHead = interfaces[device]?.some((each) => each.address === address) === true;
  const probe = isHead ? orUndefined(() => openAddressProbe(device)) : undefined;
  if (probe === undefined) return found;
  // The head does not receive its own probes.
  const own = new Map(Object.values(interfaces).flatMap((all = []) => all.map((at) => [at.address, at.mac])));
  const conflicts = new ConflictCheck(probe, () => performance.now());

  async function ask(ip: Ipv4): Promise<void> {
    const wire = networkOf(ip, networks)?.wire;
    const isLocal = wire === networks[0].wire;
    const mac = parseMac(own.get(ip) ?? "");
    if (mac !== undefined) return void found.set(ip, { mac });
    // The other subnets of a test cluster may be those of production.
    if (wire === undefined || (!isLocal && isolation !== undefined)) return;
    await new Promise<void>((resolve) => {
      conflicts.ask(ip, isLocal ? "arp" : "echo", (verdict) => {
        if (verdict.kind === "taken") found.set(ip, verdict);
        resolve();
      });
    });
  }

  try {
    const pending: Promise<void>[] = [];
    for (const some of inBatches([...new Set(ips)], batch.size)) {
      pending.push(...some.map(ask));
      await sleep(batch.pauseMs);
    }
    await Promise.all(pending);
    return found;
  } finally {
    conflicts.stop();
  }
}
