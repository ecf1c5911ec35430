import { isHostOf } from "../../base/lib/ipv4.ts";
import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { FeatureFindings } from "../../state/model/findings.ts";
import { bmcReservation } from "../../state/model/settings/bmc.ts";

export const managementFindings: FeatureFindings<{ config: Config; directory: Directory }> = {
  status: ({ config: { dhcp, networks, management }, directory }) => {
    const served = [dhcp.mode === "server" ? networks : [], management ?? []].flat();
    const unserved = directory.nodes().filter((node) => {
      const ip = bmcReservation(node)?.ip;
      return ip !== undefined && !served.some(({ subnet }) => isHostOf(subnet, ip));
    });
    return unserved.length === 0 ? {} : { unservedBmcs: unserved.map(({ name }) => name) };
  },
};
