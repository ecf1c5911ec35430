import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import { systemClock } from "../../../lib/clock.ts";
import { AppError } from "../../../lib/errors.ts";
import { isImageName } from "../../../model/image-reference.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addNodeImageFlags, type NodeImageFlags, nodeImageSettings } from "./node-image-flags.ts";
import { createProgressReport } from "../../output/progress.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "make a node image of a directory, a tar or a container image",
  description: `Makes a new version of an image of a root file system that was made elsewhere, and tags it. The source is a directory, a tar (also .gz, .zst, .xz), an OCI layout (oci:DIRECTORY:TAG), or an image of a registry (docker://REPOSITORY:TAG), which skopeo and umoci fetch and unpack.

The tree must be a whole system: one kernel, systemd, dracut with its network modules, an NFS client, and the GNU C library; what it lacks is named. Kernel and initrd come from inside it: its own dracut makes the initrd, with the module, drivers and kernel arguments of a definition of this checkout (--definition), and the agent and its runtime are put in. With --definition busybox the tree needs neither kernel, systemd nor dracut, but busybox and dropbear: its kernel is debian-13's. All of that runs inside the tree, which sees nothing of this machine. Device files in it are left out. Needs root. Ctrl-C leaves nothing behind.`,
  examples: [
    ["sudo provision import-image rocky /srv/rocky-root", "of a directory"],
    [
      "sudo provision import-image rocky rocky.tar.zst --tag canary",
      "of a tar, for debian-13:canary's kind of use",
    ],
    ["sudo provision import-image fedora oci:/srv/layouts/fedora:43", "of an OCI layout"],
    ["sudo provision import-image fedora docker://registry.example/fedora-node:43", "of a registry"],
  ],
  exitStatus: [
    "0  the version is there and has the tag",
    "1  failed; the store is as it was",
    "2  wrong usage, or the tree lacks what a node needs",
  ],
};

type Options = NodeImageFlags & { definition: string };

/** `provision import-image` */
export function addImportImage(program: Command, context: CliContext): void {
  const command = define(program, "import-image", text)
    .argument("<name>", "name of the image, new or not")
    .argument("<source>", "directory, tar, oci:DIRECTORY:TAG or docker://REPOSITORY:TAG")
    .option(
      "--definition <name>",
      "directory below images/ whose dracut module, drivers and kernel arguments it gets (default: debian-13)",
      "debian-13",
    );
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, name = "", source = "") => {
    if (!isImageName(name)) {
      throw new AppError("invalid", `${JSON.stringify(name)} is no image name`, {
        hint: "lower-case letters, digits, dots and hyphens: fedora-43",
      });
    }
    const settings = nodeImageSettings(run, run.options.definition);
    if (run.options.dryRun === true) {
      const { parseSource } = await import("../../../image/unpack.ts");
      const parsed = parseSource(source);
      if (run.options.json === true) run.json({ dryRun: true, source: parsed });
      else run.terminal.out(`would import ${name} of the ${parsed.kind} ${source}`);
      return;
    }
    const { importImage } = await import("../../../image/import.ts");
    const report = createProgressReport(run.terminal, systemClock);
    const timer = setInterval(report.tick, 1000);
    try {
      const signal = run.context.interrupt();
      const log = run.log();
      const version = await importImage({
        ...settings,
        name,
        source,
        onProgress: report.update,
        signal,
        log,
      });
      report.end();
      if (run.options.json === true) run.json({ version });
      else {
        const { name: image, version: made, bytes } = version;
        run.terminal.out(`${image}@${made} is imported and ${settings.tag}: ${formatBytes(bytes)}`);
      }
    } finally {
      clearInterval(timer);
      report.end();
    }
  });
}
