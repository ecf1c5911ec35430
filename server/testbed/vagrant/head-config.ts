import { renderConfigFile } from "../../state/config/template.ts";
import { labNetwork } from "../lab/addresses.ts";
import { labKernelArguments } from "../lab/kernel-arguments.ts";
import type { LabAddresses } from "../lab/lab-subnet.ts";
import type { Accelerator } from "../lab/qemu.ts";
import { defaultImage } from "./head-contents.ts";

/** Returns the configuration file of the head VM. The Vagrantfile adds the SSH key and the name of the NIC. */
export function headConfig({ address, subnet, pool }: LabAddresses, accelerator: Accelerator): string {
  return renderConfigFile({
    interface: "eth1",
    address,
    subnet,
    pool,
    domain: labNetwork.domain,
    image: defaultImage,
    kernelArguments: labKernelArguments(accelerator),
    // `vagrant ssh` logs in to a node as root.
    rootJobs: true,
    networkServices: { ntp: true },
  });
}
