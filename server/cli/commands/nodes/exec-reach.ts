import { namesOf } from "../../../../common/fold-names.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { type Ipv4, parseSubnet, subnetContains } from "../../../base/lib/ipv4.ts";
import { labNamespaceToEnter, labOfConfig } from "../../../state/config/test-head.ts";
import type { StatusResponse } from "../../../state/model/responses/head.ts";
import type { NodeResponse } from "../../../state/model/responses/nodes.ts";

// ssh runs on the caller's machine, where the addresses of a test cluster's nodes may lead to production.

/**
 * Refuses the nodes of a test cluster that ssh would look for outside that cluster. The head's own status decides, because a URL or a
 * copied configuration does not show what kind of head it leads to. @throws AppError
 */
export async function refuseLeavingTestCluster(
  { testCluster, config, subnet }: Pick<StatusResponse, "testCluster" | "config" | "subnet">,
  nodes: readonly Pick<NodeResponse, "name" | "ip">[],
  isRemote: boolean,
): Promise<void> {
  if (testCluster === undefined) return;
  if (testCluster.kind !== "vagrant") {
    const isInside = labOfConfig(config) !== undefined && labNamespaceToEnter(config) === undefined;
    if (isInside) return;
    const message = `the head is that of a ${testCluster.kind}, whose nodes ssh cannot reach from here`;
    throw new AppError("conflict", message, {
      hint: `on the machine that runs it: provision exec --config ${config} RANGE COMMAND`,
    });
  }
  // A restored inventory can have real nodes. A Vagrant head reaches them only through its default route, but another machine may be next to them.
  const { localSegment } = await import("../../../nodes/bmc/responder.ts");
  const testNetwork = isRemote ? parseSubnet(subnet) : undefined;
  const isOutside = (ip: Ipv4): boolean =>
    localSegment(ip) === undefined || (testNetwork !== undefined && !subnetContains(testNetwork, ip));
  const real = nodes.filter(({ ip }) => isOutside(ip as Ipv4));
  if (real.length === 0) return;
  const message = `a test cluster does not contact the nodes outside its network: ${namesOf(real)}`;
  throw new AppError(
    "conflict",
    message,
    isRemote ? { hint: "run the command on the test cluster's head" } : {},
  );
}
