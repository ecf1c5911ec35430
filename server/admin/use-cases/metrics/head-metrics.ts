import { formatSubnet, ipv4ToNumber } from "../../../base/lib/ipv4.ts";
import { poolOf } from "../../../state/model/network.ts";
import { provisionVersion } from "../../../paths.ts";
import type { UseCaseDeps } from "../deps.ts";
import type { Family, Sample } from "../../../state/model/metrics.ts";

type Deps = Pick<UseCaseDeps, "config" | "tracker" | "running">;

function poolAddresses({ config }: Deps): Sample[] {
  return config.networks
    .filter(({ pools }) => pools.length > 0)
    .map(({ subnet, pools }) => [
      pools.reduce((total, { from, to }) => total + ipv4ToNumber(to) - ipv4ToNumber(from) + 1, 0),
      { subnet: formatSubnet(subnet) },
    ]);
}

function usedPoolAddresses({ config, running }: Deps): Sample[] {
  const nowMs = Date.now();
  const held = (running()?.leases() ?? []).filter(
    ({ state, expiresAtMs }) => state !== "released" && expiresAtMs > nowMs,
  );
  return config.networks
    .filter(({ pools }) => pools.length > 0)
    .map((network) => [
      held.filter(({ ip }) => poolOf(ip, network) !== undefined).length,
      { subnet: formatSubnet(network.subnet) },
    ]);
}

export const headFamilies: readonly Family<Deps>[] = [
  {
    name: "provision_build_info",
    help: "1, with the version of Provision as a label.",
    samples: () => [[1, { version: provisionVersion }]],
  },
  {
    name: "provision_process_start_time_seconds",
    help: "Start of the head's process, in seconds since 1970.",
    samples: () => [[Math.floor(performance.timeOrigin / 1000)]],
  },
  {
    name: "provision_process_cpu_seconds_total",
    help: "CPU time of the head's process.",
    samples: () => {
      const { user, system } = process.cpuUsage();
      return [[(user + system) / 1e6]];
    },
  },
  {
    name: "provision_process_resident_memory_bytes",
    help: "Resident memory of the head's process.",
    samples: () => [[process.memoryUsage.rss()]],
  },
  {
    name: "provision_discovered_machines",
    help: "Machines that tried to boot and are not in the inventory.",
    samples: ({ tracker }) => [[tracker.discovered().length]],
  },
  {
    name: "provision_dhcp_pool_addresses",
    help: "Addresses in the DHCP pool of a subnet.",
    samples: poolAddresses,
  },
  {
    name: "provision_dhcp_pool_used_addresses",
    help: "Pool addresses that are leased or were declined.",
    samples: usedPoolAddresses,
  },
];
