import type { Command } from "commander";
import { portName } from "../../../lab/hardware.ts";
import { type CommandText, define } from "../../define.ts";
import { actOnLab, labName, type LabOptions } from "./lab-context.ts";
import type { CliContext } from "../../run.ts";

/** The commands about the cables and disks of one machine of a lab. */
export function addLabHardwareCommands(lab: Command, cli: CliContext): void {
  addCable(lab, "cut", cli);
  addCable(lab, "mend", cli);
  addBootPort(lab, cli);
  addPullDisk(lab, cli);
  addInsertDisk(lab, cli);
}

const portWords = `A port is named by card and number (onboard/1, znyx/3), by its interface in the cluster file, by its place among all ports of the machine (6), or by its MAC.`;

const cableTexts: Readonly<Record<"cut" | "mend", CommandText>> = {
  cut: {
    summary: "cut the cable of a machine's port",
    description: `Nothing passes any more, either way. On-board ports lose their carrier, as miimon sees it; QEMU's emulation of ZNYX's ports does not show it, so there only ARP monitoring notices. The cable stays cut while the machine is switched off and on.

${portWords}`,
    examples: [
      ["sudo provision lab cut n001 onboard/1", "pull the cable under its root"],
      ["sudo provision lab mend n001 onboard/1", "plug it in again"],
    ],
  },
  mend: {
    summary: "mend the cable of a machine's port",
    description: `Undoes provision lab cut.

${portWords}`,
    examples: [["sudo provision lab mend n001 znyx/2", "plug it in again"]],
  },
};

function addCable(lab: Command, action: "cut" | "mend", cli: CliContext): void {
  const text = cableTexts[action];
  const command = define(lab, action, text)
    .argument("<machine>", "name of a machine (lab status)")
    .argument("<port>", "which of its ports")
    .addOption(labName());
  actOnLab<LabOptions>(command, text, "other", cli, async (run, machine = "", word = "") => {
    const { labCable } = await import("../../../lab/cables.ts");
    const port = await labCable(run.options.name, machine, word, action);
    run.terminal.out(`${machine}: ${portName(port)} (${port.mac}) is ${port.cut ? "cut" : "plugged in"}`);
  });
}

const bootPortText: CommandText = {
  summary: "say which ports a machine boots from",
  description: `Sets the ports that the machine's firmware tries, in their order, when it is next switched on (lab power NAME off, then on). A machine with BIOS boots from any; of ZNYX's ports one at a time, which its own iPXE drives. With UEFI on-board ports boot, as EDK2 has no driver for ZNYX's cards.

${portWords}`,
  examples: [
    ["sudo provision lab boot-port n001 znyx/3", "the third port of its card"],
    ["sudo provision lab boot-port n001 onboard/2 onboard/1", "the second, else the first"],
  ],
};

function addBootPort(lab: Command, cli: CliContext): void {
  const command = define(lab, "boot-port", bootPortText)
    .argument("<machine>", "name of a machine (lab status)")
    .argument("<port...>", "its ports, the first to try first")
    .addOption(labName());
  actOnLab<LabOptions>(command, bootPortText, "other", cli, async (run, machine = "", ...words) => {
    const { labBootPort } = await import("../../../lab/cables.ts");
    const { bootPorts } = await labBootPort(run.options.name, machine, words);
    run.terminal.out(`${machine} boots from ${bootPorts.join(", then ")} when it is next switched on`);
  });
}

const diskWords = `A disk is named as in lab status (disk1), by its number, or by its serial number.`;

const pullText: CommandText = {
  summary: "pull a disk out of a machine",
  description: `Takes a SCSI disk away, from a machine that is on as well. What is on it stays until the lab is removed.

${diskWords}`,
  examples: [
    ["sudo provision lab pull-disk n001 disk2", "degrade an array"],
    ["sudo provision lab insert-disk n001 disk2 --blank", "replace it by a new one"],
  ],
};

function addPullDisk(lab: Command, cli: CliContext): void {
  const command = define(lab, "pull-disk", pullText)
    .argument("<machine>", "name of a machine (lab status)")
    .argument("<disk>", "which of its disks")
    .addOption(labName());
  actOnLab<LabOptions>(command, pullText, "other", cli, async (run, machine = "", word = "") => {
    const { labPullDisk } = await import("../../../lab/disks.ts");
    const disk = await labPullDisk(run.options.name, machine, word);
    run.terminal.out(`${machine}: ${disk.name} (${disk.serial}) is out`);
  });
}

const insertText: CommandText = {
  summary: "put a disk back into a machine, or a new one",
  description: `Puts the disk that was pulled back into its place, or a new one of the same size, with a serial number of its own.

${diskWords}`,
  examples: [
    ["sudo provision lab insert-disk n001 disk2", "the same disk, as it was"],
    ["sudo provision lab insert-disk n001 disk2 --blank", "a new one"],
  ],
};

function addInsertDisk(lab: Command, cli: CliContext): void {
  const command = define(lab, "insert-disk", insertText)
    .argument("<machine>", "name of a machine (lab status)")
    .argument("<disk>", "which of its disks")
    .option("--blank", "a new disk; the old one's contents are lost")
    .addOption(labName());
  actOnLab<LabOptions & { blank?: boolean }>(
    command,
    insertText,
    "other",
    cli,
    async (run, machine = "", word = "") => {
      const { labInsertDisk } = await import("../../../lab/disks.ts");
      const { name, blank } = run.options;
      const disk = await labInsertDisk(name, machine, word, blank === true);
      run.terminal.out(`${machine}: ${disk.name} (${disk.serial}) is in`);
    },
  );
}
