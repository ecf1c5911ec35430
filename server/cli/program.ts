import { Command } from "commander";
import packageFile from "../../package.json" with { type: "json" };
import { addBlock } from "./commands/block.ts";
import { addBuildImage } from "./commands/build-image.ts";
import { addCollectImages } from "./commands/collect-images.ts";
import { addCompletion } from "./commands/completion.ts";
import { addDoctor } from "./commands/doctor.ts";
import { addDrain } from "./commands/drain.ts";
import { addEvents } from "./commands/events.ts";
import { addAddGroup } from "./commands/add-group.ts";
import { addAddNode } from "./commands/add-node.ts";
import { addHelp } from "./commands/help.ts";
import { addExport } from "./commands/export.ts";
import { addPlan } from "./commands/plan.ts";
import { addApply } from "./commands/apply.ts";
import { addHistory } from "./commands/history.ts";
import { addRollback } from "./commands/rollback.ts";
import { addImport } from "./commands/import.ts";
import { addImportImage } from "./commands/import-image.ts";
import { addInit } from "./commands/init.ts";
import { addLab } from "./commands/lab.ts";
import { addLimit } from "./commands/limit.ts";
import { addMon } from "./commands/mon.ts";
import { addListDiscovered } from "./commands/list-discovered.ts";
import { addListGroups } from "./commands/list-groups.ts";
import { addListImages } from "./commands/list-images.ts";
import { addListLeases } from "./commands/list-leases.ts";
import { addListNodes } from "./commands/list-nodes.ts";
import { addPromoteImage } from "./commands/promote-image.ts";
import { addReboot } from "./commands/reboot.ts";
import { addRemoveGroup } from "./commands/remove-group.ts";
import { addRemoveImage } from "./commands/remove-image.ts";
import { addRemoveNode } from "./commands/remove-node.ts";
import { addRender } from "./commands/render.ts";
import { addRollbackImage } from "./commands/rollback-image.ts";
import { addServe } from "./commands/serve.ts";
import { addSetGroup } from "./commands/set-group.ts";
import { addSetNode } from "./commands/set-node.ts";
import { addShellImage } from "./commands/shell-image.ts";
import { addShowGroup } from "./commands/show-group.ts";
import { addShowNode } from "./commands/show-node.ts";
import { addSimulate } from "./commands/simulate.ts";
import { addStatus } from "./commands/status.ts";
import { addUnblock } from "./commands/unblock.ts";
import { addUndrain } from "./commands/undrain.ts";
import { addWipeDisks } from "./commands/wipe-disks.ts";
import { addWhy } from "./commands/why.ts";
import { addGeneralOptions } from "./define.ts";
import { quickStartHelp, rangesHelp } from "./help-topics.ts";
import type { Surroundings } from "./run.ts";

type AddCommand = (program: Command, surroundings: Surroundings) => void;

const commandGroups: readonly { heading: string; commands: readonly AddCommand[] }[] = [
  { heading: "Set up:", commands: [addInit, addDoctor, addServe, addStatus] },
  {
    heading: "Nodes:",
    commands: [
      addAddNode,
      addSetNode,
      addRemoveNode,
      addListNodes,
      addShowNode,
      addReboot,
      addWipeDisks,
      addAddGroup,
      addSetGroup,
      addRemoveGroup,
      addListGroups,
      addShowGroup,
    ],
  },
  {
    heading: "Others' jobs on nodes:",
    commands: [addDrain, addUndrain, addBlock, addUnblock, addLimit],
  },
  {
    heading: "The whole cluster:",
    commands: [addExport, addPlan, addApply, addHistory, addRollback, addImport],
  },
  {
    heading: "Images:",
    commands: [
      addBuildImage,
      addImportImage,
      addShellImage,
      addListImages,
      addPromoteImage,
      addRollbackImage,
      addRemoveImage,
      addCollectImages,
    ],
  },
  {
    heading: "Look:",
    commands: [addWhy, addEvents, addMon, addRender, addListDiscovered, addListLeases],
  },
  { heading: "Try:", commands: [addSimulate, addLab] },
  { heading: "Help:", commands: [addHelp, addCompletion] },
];

/** The whole command line. Errors of usage are thrown (CommanderError), never printed or exited on. */
export function createProgram(surroundings: Surroundings): Command {
  const { stdout, stderr } = surroundings.streams;
  const program = new Command("provision")
    .description("Turns a rack of machines without disks into one computer, from one head node.")
    .usage("COMMAND [ARGUMENTS] [OPTIONS]")
    .version(packageFile.version, "--version", "print the version")
    .enablePositionalOptions()
    .helpCommand(false)
    .exitOverride()
    .configureHelp({
      subcommandTerm: (command) => command.name() + argumentsOf(command),
      // Each description tells its default itself, in words.
      optionDescription: (option) => option.description,
    })
    .configureOutput({
      writeOut: (text) => void stdout.write(text),
      writeErr: (text) => void stderr.write(text),
      outputError: () => undefined,
      getOutHelpWidth: () => helpWidth(stdout.columns),
      getErrHelpWidth: () => helpWidth(stderr.columns),
    })
    .addHelpText("after", `\n${rangesHelp}\n\n${quickStartHelp}\n`);
  addGeneralOptions(program, false);
  for (const { heading, commands } of commandGroups) {
    program.commandsGroup(heading);
    for (const add of commands) add(program, surroundings);
  }
  return program;
}

/** Long lines are hard to read, however wide the terminal is. */
function helpWidth(columns: number | undefined): number {
  return Math.min(columns ?? 100, 110);
}

function argumentsOf(command: Command): string {
  return command.registeredArguments
    .map((argument) => (argument.required ? ` <${argument.name()}>` : ` [${argument.name()}]`))
    .join("");
}
