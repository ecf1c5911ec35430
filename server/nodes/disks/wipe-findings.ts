import { formatRoundedDuration } from "../../../common/time.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { FeatureFindings } from "../../state/model/findings.ts";
import { wipedDiskNames, wipeLifetimeMs } from "../../state/model/wipe-orders.ts";
import type { WipeOrders } from "../../state/store/wipe-orders.ts";

/** `why` mentions an expired request for this long, because the administrator may wonder why a reboot has wiped nothing. */
const expiredShownMs = 7 * 24 * 3_600_000;

export const wipeFindings: FeatureFindings<{ directory: Directory; wipeOrders: WipeOrders }> = {
  why: ({ node, nowMs }, { wipeOrders }) => {
    const pending = wipeOrders.pending(node.id);
    const order = pending ?? wipeOrders.expired(node.id);
    if (order === undefined) return {};
    const disks = wipedDiskNames(order).join(", ");
    const leftMs = order.orderedAtMs + wipeLifetimeMs - nowMs;
    if (pending !== undefined)
      return {
        findings: [`a boot in the next ${formatRoundedDuration(leftMs)} wipes these disks: ${disks}`],
        tryNext: [`to cancel the wipe: provision wipe-disks ${node.name} --cancel`],
      };
    const finding = `the request to wipe ${disks} has expired, because the node did not boot within a day`;
    return Math.abs(leftMs) < expiredShownMs ? { findings: [finding] } : {};
  },
  status: ({ directory, wipeOrders }) => {
    const nodes = directory.nodes().filter(({ id }) => wipeOrders.pending(id) !== undefined);
    return nodes.length === 0 ? {} : { pendingWipes: nodes.map(({ name }) => name) };
  },
};
