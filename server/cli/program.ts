import { Command } from "commander";
import { provisionVersion } from "../paths.ts";
import { addBlock } from "./commands/jobs/block.ts";
import { addBuildImage } from "./commands/images/build-image.ts";
import { addCollectImages } from "./commands/images/collect-images.ts";
import { addCompletion } from "./commands/help/completion.ts";
import { addDoctor } from "./commands/setup/doctor.ts";
import { addDrain } from "./commands/jobs/drain.ts";
import { addEvents } from "./commands/inspect/events.ts";
import { addAddGroup } from "./commands/nodes/add-group.ts";
import { addAddNode } from "./commands/nodes/add-node.ts";
import { addHelp } from "./commands/help/help.ts";
import { addExport } from "./commands/cluster/export.ts";
import { addPlan } from "./commands/cluster/plan.ts";
import { addApply } from "./commands/cluster/apply.ts";
import { addHistory } from "./commands/cluster/history.ts";
import { addRollback } from "./commands/cluster/rollback.ts";
import { addImport } from "./commands/cluster/import.ts";
import { addImportImage } from "./commands/images/import-image.ts";
import { addInit } from "./commands/setup/init.ts";
import { addLab } from "./commands/lab/lab.ts";
import { addLimit } from "./commands/jobs/limit.ts";
import { addMon } from "./commands/inspect/mon.ts";
import { addListDiscovered } from "./commands/inspect/list-discovered.ts";
import { addListGroups } from "./commands/nodes/list-groups.ts";
import { addListImages } from "./commands/images/list-images.ts";
import { addListLeases } from "./commands/inspect/list-leases.ts";
import { addListNodes } from "./commands/nodes/list-nodes.ts";
import { addPromoteImage } from "./commands/images/promote-image.ts";
import { addReboot } from "./commands/nodes/reboot.ts";
import { addRemoveGroup } from "./commands/nodes/remove-group.ts";
import { addRemoveImage } from "./commands/images/remove-image.ts";
import { addRemoveNode } from "./commands/nodes/remove-node.ts";
import { addRender } from "./commands/inspect/render.ts";
import { addRollbackImage } from "./commands/images/rollback-image.ts";
import { addServe } from "./commands/setup/serve.ts";
import { addSetGroup } from "./commands/nodes/set-group.ts";
import { addSetNode } from "./commands/nodes/set-node.ts";
import { addShellImage } from "./commands/images/shell-image.ts";
import { addShowGroup } from "./commands/nodes/show-group.ts";
import { addShowNode } from "./commands/nodes/show-node.ts";
import { addSimulate } from "./commands/simulate/simulate.ts";
import { addStatus } from "./commands/setup/status.ts";
import { addUnblock } from "./commands/jobs/unblock.ts";
import { addUndrain } from "./commands/jobs/undrain.ts";
import { addWipeDisks } from "./commands/nodes/wipe-disks.ts";
import { addWhy } from "./commands/inspect/why.ts";
import { addGeneralOptions } from "./define.ts";
import { quickStartHelp, rangesHelp } from "./help-topics.ts";
import type { CliContext } from "./run.ts";

type AddCommand = (program: Command, context: CliContext) => void;

const commandGroups: readonly { heading: string; commands: readonly AddCommand[] }[] = [
  { heading: "Setup:", commands: [addInit, addDoctor, addServe, addStatus] },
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
    heading: "Remote jobs:",
    commands: [addDrain, addUndrain, addBlock, addUnblock, addLimit],
  },
  {
    heading: "Cluster file and history:",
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
    heading: "Monitoring and troubleshooting:",
    commands: [addWhy, addEvents, addMon, addRender, addListDiscovered, addListLeases],
  },
  { heading: "Testing without hardware:", commands: [addSimulate, addLab] },
  { heading: "Help:", commands: [addHelp, addCompletion] },
];

/** Builds the command tree. Usage errors are thrown as CommanderError; they are not printed and do not exit the process. */
export function createProgram(context: CliContext): Command {
  const { stdout, stderr } = context.streams;
  const program = new Command("provision")
    .description("Boots diskless machines from one head node and runs them as a single cluster.")
    .usage("COMMAND [ARGUMENTS] [OPTIONS]")
    .version(provisionVersion, "--version", "print the version")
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
    for (const add of commands) add(program, context);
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
