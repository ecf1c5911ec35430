import type { Config } from "../../state/config/config.ts";
import { newHeadValues, renderConfigFile } from "../../state/config/template.ts";
import { labNetwork } from "../lab/addresses.ts";
import { labKernelArguments } from "../lab/kernel-arguments.ts";
import type { LabAddresses } from "../lab/lab-subnet.ts";
import type { Accelerator } from "../lab/qemu.ts";
import { defaultImage } from "./head-contents.ts";
import { testMark } from "../../state/config/test-head.ts";
import type { Description } from "../../state/model/description.ts";
import { isWithin } from "../../../common/paths.ts";

/** Returns the configuration file of the head VM. The Vagrantfile adds the SSH key and the name of the NIC. */
export function headConfig(
  { address, subnet, pool }: LabAddresses,
  accelerator: Accelerator,
  site: Description = { groups: [], nodes: [] },
  testCluster: Partial<Config["testCluster"]> = {},
): string {
  // An export would hide these files, and `apply` would refuse them.
  const hasHomeFiles = [...site.groups, ...site.nodes].some(({ settings }) =>
    Object.keys(settings?.files ?? {}).some((path) => isWithin("/home", path)),
  );
  const text = renderConfigFile({
    ...newHeadValues,
    interface: "eth1",
    address,
    subnet,
    pool,
    domain: labNetwork.domain,
    image: defaultImage,
    ...(hasHomeFiles ? {} : { exports: { "/home": {} } }),
    kernelArguments: labKernelArguments(accelerator),
    // `vagrant ssh` logs in to a node as root.
    rootJobs: true,
    // The box of release 0.6.0 rejects the newer value, and the VMs' firmware gives NICs no order of its own.
    nicNumbering: "firmware",
    // NAT would let the nodes reach production.
    networkServices: { ...newHeadValues.networkServices, nat: false },
    // A box older than 0.7.0 rejects this key.
    ...(Object.keys(testCluster).length > 0 && { testCluster }),
  });
  return testMark("vagrant") + text;
}
