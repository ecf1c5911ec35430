import { systemClock } from "../../base/lib/clock.ts";
import { type LazyList, lazyList } from "../../base/lib/lazy-list.ts";
import type { LeaseResponse } from "../../state/model/responses/leases.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { Lease } from "../../state/model/node.ts";
import type { RunningNodes } from "../../state/model/running-nodes.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "directory" | "leaseLog" | "running" | "runningNodes">;

/** Returns the leases of the running DHCP server, or the stored ones when no head is running. */
export async function listLeases({
  directory,
  leaseLog,
  running,
  runningNodes,
}: Deps): Promise<LazyList<LeaseResponse>> {
  const leases = running()?.leases() ?? (await leaseLog.loadLeases());
  return lazyList(leases, (some) =>
    leaseResponses(some, directory, runningNodes.current(), systemClock.nowMs()),
  );
}

function leaseResponses(
  leases: readonly Lease[],
  directory: Directory,
  changed: RunningNodes,
  nowMs: number,
): LeaseResponse[] {
  return leases.map((lease) => {
    const { knownBy: _, ...shown } = lease;
    // The address finds a node that is identified by something other than its MAC address.
    const node = directory.byMac(lease.mac) ?? directory.byIp(lease.ip);
    return {
      ...shown,
      ...(node === undefined ? {} : { node: node.name }),
      origin: node?.ip === lease.ip || changed.idAt(lease.ip) !== undefined ? "reserved" : "pool",
      expired: lease.expiresAtMs <= nowMs,
    };
  });
}
