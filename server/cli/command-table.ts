import type { Command } from "commander";
import type { CliContext } from "./run.ts";

type AddCommand = (program: Command, context: CliContext) => void;

/** Commands under one heading of `provision --help`. */
export type CommandGroup = { heading: string; commands: readonly AddCommand[] };

/** Every command by heading and name, in the order of the help. Modules load on demand, so that a command starts without the others. */
const commandTable: Readonly<Record<string, Readonly<Record<string, () => Promise<AddCommand>>>>> = {
  "Setup:": {
    setup: async () => (await import("./commands/setup/setup.ts")).addSetup,
    install: async () => (await import("./commands/setup/install.ts")).addInstall,
    init: async () => (await import("./commands/setup/init.ts")).addInit,
    doctor: async () => (await import("./commands/setup/doctor.ts")).addDoctor,
    serve: async () => (await import("./commands/setup/serve.ts")).addServe,
    status: async () => (await import("./commands/setup/status.ts")).addStatus,
    "cache-config": async () => (await import("./commands/setup/cache-config.ts")).addCacheConfig,
    head: async () => (await import("./commands/head/head.ts")).addHead,
    uninstall: async () => (await import("./commands/setup/uninstall.ts")).addUninstall,
  },
  "Nodes:": {
    "add-node": async () => (await import("./commands/nodes/add-node.ts")).addAddNode,
    "set-node": async () => (await import("./commands/nodes/set-node.ts")).addSetNode,
    "remove-node": async () => (await import("./commands/nodes/remove-node.ts")).addRemoveNode,
    "list-nodes": async () => (await import("./commands/nodes/list-nodes.ts")).addListNodes,
    "show-node": async () => (await import("./commands/nodes/show-node.ts")).addShowNode,
    reboot: async () => (await import("./commands/nodes/reboot.ts")).addReboot,
    "show-rollout": async () => (await import("./commands/nodes/show-rollout.ts")).addShowRollout,
    power: async () => (await import("./commands/power/power.ts")).addPower,
    console: async () => (await import("./commands/power/console.ts")).addConsole,
    exec: async () => (await import("./commands/nodes/exec.ts")).addExec,
    "wipe-disks": async () => (await import("./commands/nodes/wipe-disks.ts")).addWipeDisks,
    "accept-hardware": async () => (await import("./commands/nodes/accept-hardware.ts")).addAcceptHardware,
    "enrol-tpm": async () => (await import("./commands/nodes/enrol-tpm.ts")).addEnrolTpm,
    "add-group": async () => (await import("./commands/nodes/add-group.ts")).addAddGroup,
    "set-group": async () => (await import("./commands/nodes/set-group.ts")).addSetGroup,
    "remove-group": async () => (await import("./commands/nodes/remove-group.ts")).addRemoveGroup,
    "list-groups": async () => (await import("./commands/nodes/list-groups.ts")).addListGroups,
    "show-group": async () => (await import("./commands/nodes/show-group.ts")).addShowGroup,
  },
  "Remote jobs:": {
    drain: async () => (await import("./commands/jobs/drain.ts")).addDrain,
    undrain: async () => (await import("./commands/jobs/undrain.ts")).addUndrain,
    migrate: async () => (await import("./commands/jobs/migrate.ts")).addMigrate,
    block: async () => (await import("./commands/jobs/block.ts")).addBlock,
    unblock: async () => (await import("./commands/jobs/unblock.ts")).addUnblock,
    limit: async () => (await import("./commands/jobs/limit.ts")).addLimit,
    slurm: async () => (await import("./commands/slurm/slurm.ts")).addSlurm,
  },
  "HTTP services:": {
    "add-service": async () => (await import("./commands/services/add-service.ts")).addAddService,
    "set-service": async () => (await import("./commands/services/set-service.ts")).addSetService,
    "remove-service": async () => (await import("./commands/services/remove-service.ts")).addRemoveService,
    "list-services": async () => (await import("./commands/services/list-services.ts")).addListServices,
  },
  "Cluster file and history:": {
    export: async () => (await import("./commands/cluster/export.ts")).addExport,
    plan: async () => (await import("./commands/cluster/plan.ts")).addPlan,
    apply: async () => (await import("./commands/cluster/apply.ts")).addApply,
    history: async () => (await import("./commands/cluster/history.ts")).addHistory,
    rollback: async () => (await import("./commands/cluster/rollback.ts")).addRollback,
    import: async () => (await import("./commands/cluster/import.ts")).addImport,
  },
  "Backups:": {
    backup: async () => (await import("./commands/backups/backup.ts")).addBackup,
    "list-backups": async () => (await import("./commands/backups/list-backups.ts")).addListBackups,
    restore: async () => (await import("./commands/backups/restore.ts")).addRestore,
  },
  "Images:": {
    "build-image": async () => (await import("./commands/images/build-image.ts")).addBuildImage,
    "import-image": async () => (await import("./commands/images/import-image.ts")).addImportImage,
    "shell-image": async () => (await import("./commands/images/shell-image.ts")).addShellImage,
    "list-images": async () => (await import("./commands/images/list-images.ts")).addListImages,
    "promote-image": async () => (await import("./commands/images/promote-image.ts")).addPromoteImage,
    "rollback-image": async () => (await import("./commands/images/rollback-image.ts")).addRollbackImage,
    "remove-image": async () => (await import("./commands/images/remove-image.ts")).addRemoveImage,
    "collect-images": async () => (await import("./commands/images/collect-images.ts")).addCollectImages,
  },
  "Monitoring and troubleshooting:": {
    dashboard: async () => (await import("./commands/inspect/dashboard.ts")).addDashboard,
    why: async () => (await import("./commands/inspect/why.ts")).addWhy,
    events: async () => (await import("./commands/inspect/events.ts")).addEvents,
    logs: async () => (await import("./commands/inspect/logs.ts")).addLogs,
    mon: async () => (await import("./commands/inspect/mon.ts")).addMon,
    render: async () => (await import("./commands/inspect/render.ts")).addRender,
    "list-discovered": async () => (await import("./commands/inspect/list-discovered.ts")).addListDiscovered,
    "list-leases": async () => (await import("./commands/inspect/list-leases.ts")).addListLeases,
  },
  "API tokens and secrets:": {
    "add-token": async () => (await import("./commands/tokens/add-token.ts")).addAddToken,
    "list-tokens": async () => (await import("./commands/tokens/list-tokens.ts")).addListTokens,
    "remove-token": async () => (await import("./commands/tokens/remove-token.ts")).addRemoveToken,
    rotate: async () => (await import("./commands/rotate/rotate.ts")).addRotate,
  },
  "Testing without hardware:": {
    simulate: async () => (await import("./commands/simulate/simulate.ts")).addSimulate,
    lab: async () => (await import("./commands/lab/lab.ts")).addLab,
    vagrant: async () => (await import("./commands/vagrant/vagrant.ts")).addVagrant,
  },
  "Help:": {
    help: async () => (await import("./commands/help/help.ts")).addHelp,
    completion: async () => (await import("./commands/help/completion.ts")).addCompletion,
  },
};

/** The names of all commands. */
export const commandNames: readonly string[] = Object.values(commandTable).flatMap((group) =>
  Object.keys(group),
);

/** Loads the named commands. */
export function loadCommands(names: readonly string[]): Promise<CommandGroup[]> {
  return Promise.all(
    Object.entries(commandTable).map(async ([heading, group]) => {
      const wanted = Object.entries(group).filter(([name]) => names.includes(name));
      return { heading, commands: await Promise.all(wanted.map(([, load]) => load())) };
    }),
  );
}

/** Returns the commands that must be loaded to run a command line, or "all" if it may print or search the whole command tree. */
export function commandsNeeded(words: readonly string[]): readonly string[] | "all" {
  const [first = "", ...rest] = words;
  if (first === "--version") return [];
  if (/^--(?:config|color|remote)$/.test(first)) return commandsNeeded(rest.slice(1));
  if (/^--(?:config|color|remote)=/.test(first)) return commandsNeeded(rest);
  const showsTree = first === "help" || (first === "completion" && rest[0] !== "words");
  return commandNames.includes(first) && !showsTree ? [first] : "all";
}
