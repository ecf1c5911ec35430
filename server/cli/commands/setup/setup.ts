import type { Command } from "commander";
import { AppError } from "../../../base/lib/errors.ts";
import { readRequirements, type Requirement } from "../../../state/host/requirements.ts";
import {
  installDebianPackages,
  missingRequirements,
  readDistribution,
} from "../../../state/host/system-packages.ts";
import { act, type CommandText, define } from "../../define.ts";
import { renderTable } from "../../output/table.ts";
import type { CliContext, Run } from "../../run.ts";
import { architectureFlag, type ArchitectureOption } from "../images/architecture-flag.ts";

const text: CommandText = {
  summary: "install the system packages that Provision uses",
  description: `Installs the NFS servers, the boot loaders, the image builder and QEMU for the lab. The services that come with these packages are not started or enabled. Running the command again is harmless.

Packages are installed on Debian 12 and 13. On any other distribution, the command lists the programs and files that are missing, so that you can install them; provision doctor checks for them too.`,
  examples: [
    ["sudo provision setup", "install everything that is missing"],
    ["sudo provision setup --without-lab", "the same on a head that does not need QEMU"],
    ["sudo provision setup --architecture arm64", "prepare an x86-64 head for arm64 nodes"],
    ["provision setup --dry-run", "list what is missing"],
  ],
  exitStatus: [
    "0  everything is installed, or the missing packages were listed",
    "1  the installation failed",
    "2  usage error",
  ],
};

type Options = ArchitectureOption & { withoutLab?: boolean };

export function addSetup(program: Command, context: CliContext): void {
  const command = define(program, "setup", text)
    .option("--without-lab", "skip the packages that only provision lab needs")
    .option(
      "--architecture <name>",
      "also install the emulator and cross compiler for amd64 or arm64 nodes",
      architectureFlag,
    );
  act<Options>(command, text, "changes", context, async (run) => {
    const { withoutLab = false, dryRun = false, json = false, architecture } = run.options;
    const distribution = readDistribution();
    const wanted = readRequirements(architecture === undefined ? [] : [architecture]).filter(
      ({ kind }) => !(withoutLab && kind === "lab"),
    );
    const missing = await missingRequirements(wanted, distribution, context.env["PATH"] ?? "");
    const installs = missing.length > 0 && distribution.isSupported && !dryRun;
    if (installs) await install(missing, architecture);
    if (json) {
      const [installed, left] = installs ? [missing, []] : [[], missing];
      run.json({
        distribution: distribution.name,
        supported: distribution.isSupported,
        installed,
        missing: left,
      });
    } else if (installs || missing.length === 0) {
      run.terminal.out("All system packages are installed.");
    } else if (distribution.isSupported) {
      printMissing(run, "Would install:", missing);
    } else {
      printMissing(
        run,
        `Provision cannot install packages on ${distribution.name}. Install these, then run provision doctor:`,
        missing,
      );
    }
  });
}

async function install(missing: readonly Requirement[], architecture: string | undefined): Promise<void> {
  const names = missing.map(({ debianPackage }) => debianPackage);
  if (process.getuid?.() !== 0)
    throw new AppError("forbidden", `installing ${names.join(", ")} requires root`, {
      hint: `sudo provision setup${architecture === undefined ? "" : ` --architecture ${architecture}`}`,
    });
  await installDebianPackages(names);
}

function printMissing({ terminal }: Run<Options>, heading: string, missing: readonly Requirement[]): void {
  terminal.out(heading);
  terminal.out(
    renderTable<Requirement>(
      [
        { title: "DEBIAN PACKAGE", value: ({ debianPackage }) => debianPackage },
        { title: "PROVIDES", value: ({ check }) => check ?? "-" },
        { title: "USED FOR", value: ({ use }) => use },
      ],
      missing,
      terminal,
    ),
  );
}
