import { resolve } from "node:path";
import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { isImageName } from "../../../state/model/image-reference.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addNodeImageFlags, type NodeImageFlags, nodeImageSettings } from "./node-image-flags.ts";
import { createVersion } from "./new-version.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "import a node image from another head, a directory, tar archive or container image",
  description: `Imports a file that export-image has written on another head, and tags its version. The file is verified first, and the version stays exactly as it was. This needs neither a network nor an image builder.

Any other source is a root file system that was built elsewhere, and becomes a new version. It is a directory, a tar archive (optionally .gz, .zst or .xz), an image in a registry (docker://REPOSITORY:TAG), or an archive or directory that podman, Docker or skopeo has saved. To select one of several saved images, write oci:DIRECTORY:NAME, oci-archive:FILE:NAME or docker-archive:FILE:NAME. Container images are downloaded with skopeo and unpacked with umoci.

The source needs a kernel with its modules (of several, the newest is kept), systemd with udev, and the GNU C library 2.28 or later. Anything missing is listed, with the package that has it. The image boots its own kernel with Provision's initrd, which comes from the image debian-13; that image is built first if necessary. The agent is added, and so are an NFS client and disk tools if the source lacks them. Nodes boot with SELinux off.

With --definition busybox, the source needs busybox and dropbear instead of a kernel and systemd, and the image uses the kernel of debian-13.

The source's network configuration, host identifiers and keys are removed. Device files and file systems that are mounted below a directory are left out. Notes name all of these. Requires root. Ctrl-C cancels the import and removes the partial result.`,
  examples: [
    ["sudo provision import-image gpu /media/usb/gpu.tar.zst", "import the file of export-image"],
    ["sudo provision import-image rocky /srv/rocky-root", "import a directory"],
    [
      "sudo provision import-image rocky rocky.tar.zst --tag canary",
      "import a tar archive and tag it rocky:canary",
    ],
    ["sudo provision import-image alma oci:/srv/layouts/alma:10", "import an OCI layout"],
    [
      "sudo provision import-image ubuntu docker://registry.example/ubuntu-node:24.04",
      "import from a registry",
    ],
  ],
  exitStatus: [
    "0  the version was imported and tagged",
    "1  the import failed, or its new kernel lacks a driver; the image keeps its tags",
    "2  usage error, a damaged file, or the source lacks software that a node needs",
  ],
};

type Options = NodeImageFlags & { definition: string; keepTag?: boolean };

export function addImportImage(program: Command, context: CliContext): void {
  const command = define(program, "import-image", text)
    .argument("<name>", "name of a new or existing image")
    .argument(
      "<source>",
      "file of export-image, directory, tar archive, oci:DIRECTORY:TAG or docker://REPOSITORY:TAG",
    )
    .option(
      "--definition <name>",
      "debian-13 for a system with a kernel and systemd, or busybox (default: debian-13)",
      "debian-13",
    )
    .option("--keep-tag", "for a file of export-image: set the tag only if it does not exist yet");
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, name = "", source = "") => {
    if (!isImageName(name)) {
      throw new AppError("invalid", `${JSON.stringify(name)} is not a valid image name`, {
        hint: "a name of up to 63 lower-case letters, digits, dots and hyphens, such as fedora-43",
      });
    }
    const keepTag = run.options.keepTag === true;
    const { isImageFile } = await import("../../../nodes/image/transfer/image-file.ts");
    const isExported = isImageFile(source);
    // The import of an exported file downloads nothing.
    const settings = nodeImageSettings(run, run.options.definition, isExported ? {} : undefined);
    if (isExported) {
      const { importImageFile } = await import("./import-file.ts");
      const { data, lines } = await importImageFile(run, {
        ...settings,
        name,
        file: resolve(source),
        keepTag,
      });
      run.print(data, () => lines.join("\n"));
      return;
    }
    if (keepTag) throw usageError("--keep-tag", `${source} is not a readable file of export-image`);
    if (run.options.dryRun === true) {
      const { parseSource } = await import("../../../nodes/image/unpack.ts");
      const parsed = parseSource(source);
      const shown = parsed.kind === "oci" ? { ...parsed, tag: parsed.tag ?? "latest" } : parsed;
      run.print(
        { dryRun: true, source: shown },
        () => `would import ${name} from ${source} (${parsed.kind})`,
      );
      return;
    }
    const { importImage } = await import("../../../nodes/image/import.ts");
    // An import installs no packages, so a mirror without a name can only be meant for debian-13, which supplies the initrd.
    const { distribution, ...named } = settings.mirrors;
    const mirrors = { ...named, ...(distribution !== undefined && { debian: distribution }) };
    const notes: string[] = [];
    const onNote = (note: string) => notes.push(note);
    const printNotes = (): void => notes.forEach((note) => run.terminal.err(`provision: note: ${note}`));
    const { version } = await createVersion(run, { ...settings, verb: "import", name }, async (controls) => ({
      version: await importImage({ ...settings, ...controls, mirrors, name, source, onNote }),
    })).catch((error: unknown) => {
      printNotes();
      throw error;
    });
    if (run.options.json === true) run.json({ version, notes });
    else {
      const { name: image, version: made, bytes } = version;
      run.terminal.out(`imported ${image}@${made} (${formatBytes(bytes)}) and tagged it ${settings.tag}`);
      printNotes();
    }
  });
}
