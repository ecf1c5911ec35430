import { existsSync, readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { parseClusterYaml } from "../../../state/inventory/file/cluster-schema.ts";
import { checkFaults, readCluster } from "../../../state/inventory/file/read-cluster.ts";
import { maxMachines } from "../../../testbed/lab/addresses.ts";
import type { Firmware } from "../../../testbed/lab/firmware.ts";
import { hasVirtualization } from "../../../testbed/lab/kvm-probe.ts";
import type { Accelerator } from "../../../testbed/lab/qemu.ts";
import type { Description } from "../../../state/model/description.ts";
import { headMemoryMiB, type VagrantMachines, vagrantMachines } from "../../../testbed/vagrant/machines.ts";
import { withNodeCount } from "../../../testbed/vagrant/more-nodes.ts";
import { usageError } from "../../output/problem.ts";
import { planClusterLab } from "../lab/lab-cluster.ts";

export type MachineFlags = {
  nodes?: string;
  heads?: number;
  firmware?: readonly Firmware[];
  memory: number;
  cpus: number;
  accelerator: Accelerator | "auto";
};

/** The share of this machine's memory that the virtual machines may take. */
const memoryShare = 0.75;

/** Returns the machines for a cluster file. @throws AppError with every validation error in the file */
export function planMachines(original: string, file: string, flags: MachineFlags): VagrantMachines {
  const count = /^\d+$/.test(flags.nodes ?? "") ? Number(flags.nodes) : 0;
  if (count > maxMachines) throw usageError("--nodes", `${count}: at most ${maxMachines} nodes are possible`);
  const described = descriptionOf(original, file);
  const text =
    described.nodes.length >= count
      ? original
      : withNodeCount(parseClusterYaml(original, file).document, described, count);
  const lab = planClusterLab(text, file, {
    ...flags,
    memoryMiB: flags.memory,
    // Free memory would give each Vagrant command a different set of machines.
    availableMiB:
      count > 0
        ? Infinity
        : (totalmem() / 2 ** 20) * memoryShare - headMemoryMiB * (flags.heads === 2 ? 3 : 1),
  });
  const description = text === original ? described : descriptionOf(text, file);
  return vagrantMachines(
    { text, description },
    lab,
    flags.accelerator === "auto" ? bestAccelerator() : flags.accelerator,
    flags.heads,
  );
}

function descriptionOf(text: string, file: string): Description {
  const { description, faults } = readCluster(text, file);
  checkFaults(file, faults);
  return description;
}

/** libvirt opens /dev/kvm, so the user needs no access to it. */
function bestAccelerator(): Accelerator {
  return existsSync("/dev/kvm") && hasVirtualization(readFileSync("/proc/cpuinfo", "utf8")) ? "kvm" : "tcg";
}
