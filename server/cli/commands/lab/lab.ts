import { availableParallelism } from "node:os";
import { type Command, InvalidArgumentError, Option } from "commander";
import { type Firmware, firmwareOf, firmwares } from "../../../lab/firmware.ts";
import { maxMachines } from "../../../lab/addresses.ts";
import type { LabUpOptions } from "../../../lab/lab.ts";
import { usageError } from "../../output/problem.ts";
import { type CommandText, define } from "../../define.ts";
import {
  addHardwareFlags,
  describedFlags,
  type HardwareOptions,
  wantedHardware,
  wholeNumber,
} from "./hardware-flags.ts";
import { actOnLab, labContext, labName, type LabOptions, storeOf } from "./lab-context.ts";
import { describeLab } from "./lab-report.ts";
import type { Run, CliContext } from "../../run.ts";
import { readTextFile } from "../../text-file.ts";
import { addLabMachineCommands } from "./lab-machines.ts";

/** `provision lab …` */
export function addLab(program: Command, cli: CliContext): void {
  const lab = program
    .command("lab")
    .summary("boot real machines without a rack: a head and QEMU machines in a network of their own")
    .description(
      `A lab is a network namespace on this machine with a head inside, and QEMU machines with real firmware that can boot from the network only. It serves to try Provision, an image or a change before the rack does.

While this machine has no configuration of its own, every other command (list-nodes, why, add-node, events, ...) speaks to the head of the lab without a name. For any other lab: --config /run/provision-lab-NAME/provision.yaml.`,
    )
    .usage("COMMAND [ARGUMENTS] [OPTIONS]")
    .helpCommand(false);
  addUp(lab, cli);
  addStatus(lab, cli);
  addLabMachineCommands(lab, cli);
  addDown(lab, cli);
}

const upText: CommandText = {
  summary: "make a lab and wait until its nodes are up",
  description: `Makes a network namespace with a bridge, runs the head inside, registers the nodes n001, n002, ... and switches their machines on. Waits until all are up, shows how far each is, and at the end how many seconds each step took. KVM is used where it really works, which is tried; otherwise QEMU emulates.

With a cluster file (provision export) the lab's head has that file's inventory, and its nodes have machines with the hardware that it describes: network ports (interfaces by card and port; a ZNYX card is four DEC 21143 behind a bridge), their MACs in the order of the ports, and SCSI disks (disks by count and size). The network is the one of the file's addresses. As many nodes get a machine as this machine's memory carries, some of every kind; which are left out is said.

When it fails, and on Ctrl-C, everything is removed again: processes, namespace, interfaces, files. The lab lives on after this command; \`provision lab down\` removes it.`,
  examples: [
    ["sudo provision lab up", "two nodes, one with BIOS, one with UEFI"],
    ["sudo provision lab up --nodes 4 --firmware uefi --memory 1024", "four UEFI nodes of 1 GiB"],
    [
      "sudo provision lab up --nodes 1 --firmware bios --onboard 2xe1000 --znyx 1 --disks 3x18GB",
      "a machine with six ports and three SCSI disks",
    ],
    [
      "sudo provision lab up vagrant/cabinet.yaml --nodes n001,n009",
      "two nodes of a cluster file, with the ports and disks that it says",
    ],
    ["sudo provision lab up --keep", "and leave a lab that failed for a look"],
    ["sudo provision lab up --name second --nodes 1", "another lab beside the first"],
  ],
  exitStatus: [
    "0  every node is up (with --no-wait: every machine runs)",
    "1  it could not be made, a node did not come up, or a lab is up already",
    "2  wrong usage",
  ],
};

type UpOptions = LabOptions &
  HardwareOptions & {
    nodes?: string;
    firmware?: readonly Firmware[];
    image: string;
    imageStore?: string;
    accelerator: "auto" | "kvm" | "tcg";
    timeout?: number;
    atOnce?: number;
    wait: boolean;
    keep?: boolean;
  };

function addUp(lab: Command, cli: CliContext): void {
  const command = addHardwareFlags(define(lab, "up", upText))
    .argument("[file]", "cluster file whose nodes and hardware the lab is to have; - reads standard input")
    .option(
      "--nodes <count>",
      "how many machines (default: 2); of a file: how many, or which (default: as many as memory carries)",
    )
    .option(
      "--firmware <kinds>",
      "bios, uefi, or a list: the machines take them in turn (default: bios,uefi; of a file: bios, and uefi for the loaders grub and shim)",
      firmwareList,
    )
    .option("--image <image>", "image that the nodes boot (default: debian-13)", "debian-13")
    .option(
      "--image-store <directory>",
      "where it lies (default: this machine's, else /var/lib/provision/images)",
    )
    .addOption(
      new Option("--accelerator <kind>", "kvm, tcg (emulation), or auto (default: auto)")
        .choices(["auto", "kvm", "tcg"])
        .env("PROVISION_LAB_ACCELERATOR")
        .default("auto"),
    )
    .option(
      "--timeout <seconds>",
      "how long nodes may take to come up (default: 600, and more for many machines on few processors)",
      wholeNumber(1, 86_400),
    )
    .option(
      "--at-once <count>",
      "how many boot at a time; the next is switched on when one is up (default: two for each processor)",
      wholeNumber(1, maxMachines),
    )
    .option("--no-wait", "switch all on at once, and come back as soon as they run")
    .option("--keep", "leave a lab that failed as it is; Ctrl-C removes it all the same")
    .addOption(labName());
  actOnLab<UpOptions>(command, upText, "other", cli, async (run, file) => {
    cli.finishUnread();
    const { labUp } = await import("../../../lab/lab.ts");
    const { options } = run;
    const wanted = file === undefined ? await plainLab(options) : await labOfFile(run, file);
    const status = await labUp(
      {
        ...options,
        ...wanted,
        imageStore: options.imageStore ?? storeOf(run),
        timeoutMs:
          1000 * (options.timeout ?? patienceSeconds(wanted.machines.length, availableParallelism())),
        atOnce: options.atOnce ?? 2 * availableParallelism(),
        keep: options.keep === true,
      },
      labContext(run),
    );
    run.terminal.out(describeLab(status, run.terminal));
  });
}

/** A boot that is emulated takes most of a minute of a processor; twice that is patience enough. */
function patienceSeconds(machines: number, processors: number): number {
  return Math.max(600, Math.ceil((120 * machines) / processors));
}

type Wanted = Pick<LabUpOptions, "machines" | "addresses" | "describeNodes">;

async function plainLab(options: UpOptions): Promise<Wanted> {
  const { plainMachine } = await import("../../../lab/machines.ts");
  const { labAddresses } = await import("../../../lab/lab-subnet.ts");
  const { nodes = "2", firmware = firmwares } = options;
  if (!/^\d+$/.test(nodes) || Number(nodes) > maxMachines) {
    throw usageError("--nodes", `${nodes}: without a file it takes a whole number from 0 to ${maxMachines}`);
  }
  const machines = Array.from({ length: Number(nodes) }, (_, at) =>
    plainMachine(at + 1, wantedHardware(options, firmwareOf(firmware, at))),
  );
  return { machines, addresses: labAddresses([]) };
}

async function labOfFile({ options, terminal }: Run<UpOptions>, file: string): Promise<Wanted> {
  for (const [option, flag] of Object.entries(describedFlags)) {
    if (Object.hasOwn(options, option)) throw usageError(flag, "the file says what its machines have");
  }
  const { planClusterLab } = await import("./lab-cluster.ts");
  const { availableMiB } = await import("../../../lab/checks.ts");
  const text = readTextFile(file);
  const { nodes, firmware, memory, cpus } = options;
  const plan = planClusterLab(text, file, {
    ...(nodes === undefined ? {} : { nodes }),
    ...(firmware === undefined ? {} : { firmware }),
    memoryMiB: memory,
    cpus,
    availableMiB: availableMiB(),
  });
  for (const note of plan.notes) terminal.err(note);
  return {
    machines: plan.machines,
    addresses: plan.addresses,
    describeNodes: async (head) => void (await head.apply({ text, file })),
  };
}

function firmwareList(value: string): readonly Firmware[] {
  return value.split(",").map((item) => {
    const known = firmwares.find((firmware) => firmware === item.trim());
    if (known === undefined)
      throw new InvalidArgumentError(`it takes ${firmwares.join(" and ")}, with commas.`);
    return known;
  });
}

const statusText: CommandText = {
  summary: "say how each machine of the lab is",
  description: `Prints the machines of the lab: firmware, state, and how many seconds after power on each step of the boot was reached.

STATE is the node's phase as in list-nodes; or off (its QEMU does not run), unregistered (in no node of the inventory), unwatched (the lab's head does not run).`,
  examples: [
    ["provision lab status", "as a table"],
    ["provision lab status --json | jq -r '.nodes[] | \"\\(.name) \\(.secondsToUp)\"'", "seconds to up"],
  ],
  exitStatus: ["0  there is a lab, however it is", "1  there is none", "2  wrong usage"],
};

function addStatus(lab: Command, cli: CliContext): void {
  const command = define(lab, "status", statusText).addOption(labName());
  actOnLab<LabOptions>(command, statusText, "reads", cli, async (run) => {
    const { labStatus } = await import("../../../lab/lab.ts");
    const status = await labStatus(run.options.name, labContext(run).connectHead);
    if (run.options.json === true) run.json(status);
    else run.terminal.out(describeLab(status, run.terminal));
  });
}

const downText: CommandText = {
  summary: "remove the lab and every trace of it",
  description: `Ends the lab's machines and its head, and removes its network namespace with all interfaces and its files. Works after a crash at any moment, and where there is no lab it does nothing. Images stay.`,
  examples: [
    ["sudo provision lab down", "the lab without a name"],
    ["sudo provision lab down --name second", "another one"],
  ],
};

function addDown(lab: Command, cli: CliContext): void {
  const command = define(lab, "down", downText).addOption(labName());
  actOnLab<LabOptions>(command, downText, "other", cli, async (run: Run<LabOptions>) => {
    const { labDown } = await import("../../../lab/lab.ts");
    const removed = await labDown(run.options.name);
    run.terminal.out(removed ? "the lab is gone" : "there is no lab");
  });
}
