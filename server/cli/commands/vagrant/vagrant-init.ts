import { join, resolve } from "node:path";
import type { Command } from "commander";
import { AppError } from "../../../base/lib/errors.ts";
import { act, type CommandText, define } from "../../define.ts";
import { checkOutput } from "../../output-file.ts";
import type { CliContext } from "../../run.ts";
import { readTextFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "write a Vagrantfile and a cluster file into your project",
  description: `Writes a Vagrantfile, its support files in provision/, and cluster.yaml. The machines, with their NICs and disks, come from the cluster file each time Vagrant runs.

Without a cluster file, cluster.yaml describes two nodes; an existing cluster.yaml is kept. A cluster file inside the project is used in place, and any other is copied to cluster.yaml. If a file exists with different content, nothing is written without --force.`,
  examples: [
    ["provision vagrant init", "write a project with two nodes into the current directory"],
    [
      "provision vagrant init rack.yaml --directory test-cluster",
      "write a project for the nodes of rack.yaml",
    ],
    ["provision export | provision vagrant init -", "write a project for the nodes of this head"],
  ],
  exitStatus: [
    "0  success",
    "1  failure, or a file already exists",
    "2  usage error or invalid cluster file; nothing was written",
  ],
};

type Options = { directory?: string; force?: boolean };

export function addVagrantInit(vagrant: Command, context: CliContext): void {
  const command = define(vagrant, "init", text)
    .argument("[file]", "cluster file, or - for standard input (default: two nodes)")
    .option("--directory <directory>", "directory of the project (default: the current directory)")
    .option("--force", "overwrite existing files");
  act<Options>(command, text, "changes", context, async (run, file: string | undefined) => {
    const { projectFiles, writeProject } = await import("../../../testbed/vagrant/project.ts");
    const { planMachines } = await import("./machine-plan.ts");
    const { directory = ".", force = false, dryRun = false } = run.options;
    const cluster = file === undefined ? undefined : { file, text: await readTextFile(file) };
    // Rejects an unusable cluster file before anything is written.
    if (cluster !== undefined)
      planMachines(cluster.text, cluster.file, { memory: 512, cpus: 1, accelerator: "tcg" });
    const files = projectFiles(directory, cluster);
    const existing = files.filter(({ change }) => change === "replace").map(({ path }) => path);
    if (existing.length > 0 && !force) {
      throw new AppError("conflict", `would overwrite ${existing.join(", ")} in ${resolve(directory)}`, {
        hint: "--force to overwrite, or --directory to write the project elsewhere",
      });
    }
    const inputs = file === undefined ? [] : [file];
    for (const { path, change } of files)
      if (change !== "unchanged") checkOutput(run, join(directory, path), { inputs });
    if (!dryRun) writeProject(directory, files);
    if (run.options.json === true) {
      run.json({ directory: resolve(directory), files: files.map(({ path, change }) => ({ path, change })) });
      return;
    }
    for (const { path, change } of files) {
      const verb = change === "unchanged" ? change : dryRun ? `would ${change}` : `${change}d`;
      run.terminal.out(`${verb} ${path}`);
    }
    if (dryRun) return;
    run.terminal.out(`Next, in ${resolve(directory)}:
  sudo provision vagrant box   build the head's box, unless you already have it
  vagrant up                   start the head and the nodes`);
  });
}
