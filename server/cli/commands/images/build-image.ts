import { basename, dirname, resolve } from "node:path";
import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import type { PackageChanges } from "../../../nodes/image/package-changes.ts";
import type { UpdateResult } from "../../../nodes/image/update.ts";
import { baseError, resolveBase } from "../../../nodes/image/edit/container-reference.ts";
import type { BuildRequest } from "../../../nodes/image/recipe.ts";
import { isPackageName } from "../../../nodes/image/edit/package-names.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { act, collectList, type CommandText, define } from "../../define.ts";
import { formatDuration } from "../../../../common/time.ts";
import { referenceOf } from "../../../state/model/image.ts";
import type { SiteDefinitions } from "../../../nodes/image/find-definition.ts";
import { openSiteDefinitions } from "./site-definitions.ts";
import {
  addNodeImageFlags,
  type NodeImageFlags,
  flagSettings,
  type NodeImageSettings,
} from "./node-image-flags.ts";
import { createVersion } from "./new-version.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "build a node image, or add packages to one",
  description: `Builds a node image, stores it as a new immutable version and tags it. The default tag is "current": nodes whose image is given without a tag or version boot it. If the store already has a version built from identical inputs, that version is tagged and nothing is built, unless it was withdrawn.

Provision defines the images debian-13, busybox, rocky-9, alma-10 and ubuntu-24.04. The last three start from the distribution's container image, and have never been built in a test. To add software, use --package, with a new name or with debian-13. Later builds of that image keep the packages. For repositories, files and a script, create /etc/provision/images.d/NAME/image.yaml with the line "from: debian-13"; see docs/images.md. Such an image is built on top of the current version of its base, which is built first if it has none.

For security updates, use --update. It rebuilds the image and its bases with the latest packages, and gives all of them the tag. An image that was imported or changed with shell-image keeps its contents: its packages are upgraded in a copy. Every build lists the packages that differ from the current version.

A build takes a few minutes and needs root, the distribution's repositories or a mirror of them, and about 1.8 GB of free space in the image store. Ctrl-C cancels it and removes the partial build. Running nodes keep the version they booted. No configuration file is required; without one, the image store is /var/lib/provision/images.`,
  examples: [
    ["sudo provision build-image debian-13", "build the image unless it is up to date"],
    [
      "sudo provision build-image work --package gcc,libc6-dev",
      "build the image work: debian-13 with a C compiler",
    ],
    ["sudo provision build-image work --package ./tool.deb", "add a package from a file"],
    ["sudo provision build-image rocky-9 --package gcc", "build Rocky Linux 9 with a C compiler"],
    ["sudo provision build-image gpu --definition ./gpu", "build the image that ./gpu/image.yaml defines"],
    [
      "sudo provision build-image work --update --tag canary",
      "rebuild work and its bases with the latest packages, for the canary nodes",
    ],
    [
      "sudo provision build-image debian-13 --tag canary",
      "build for the nodes that boot debian-13:canary; use promote-image to roll it out to the rest",
    ],
    [
      "sudo provision build-image debian-13 --mirror /media/usb/debian",
      "build from a copy of the Debian archive, without a network",
    ],
    ["provision build-image debian-13 --dry-run", "show whether a build is needed"],
  ],
  exitStatus: [
    "0  the version exists and is tagged",
    "1  the build failed, or lacks a driver or edits of shell-image; the image keeps its tags",
    "2  usage error or invalid image definition",
  ],
};

type Options = NodeImageFlags & {
  force?: boolean;
  update?: boolean;
  package?: readonly string[];
  removePackage?: readonly string[];
  from?: string;
  definition?: string;
};

export function addBuildImage(program: Command, context: CliContext): void {
  const command = define(program, "build-image", text)
    .argument("<image>", "name of a new or existing image")
    .option(
      "--package <names>",
      "install packages with apt or dnf, by name or from .deb or .rpm files; comma-separated, repeatable",
      collectList,
    )
    .option(
      "--remove-package <names>",
      "leave out packages that --package added to an earlier build",
      collectList,
    )
    .option(
      "--from <image>",
      "base of an image that has no definition: an image, docker://REPOSITORY or oci:DIR:TAG (default: debian-13)",
    )
    .option(
      "--definition <directory>",
      "directory that contains image.yaml (default: images.d/NAME of the applied site, or beside the configuration file)",
    )
    .option("--update", "rebuild the image and its bases with the latest packages")
    .option("--force", "build even if the definition has not changed; pulls a container image again");
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, name = "") => {
    const request = await requestOf(run, name);
    using definitions = await openSiteDefinitions(run);
    const settings = {
      ...flagSettings(run),
      ...definitions.directories,
      force: run.options.force === true,
    };
    const result =
      run.options.dryRun === true ? await plan(run, request, settings) : await build(run, request, settings);
    const { changeLines } = await import("../../../nodes/image/package-changes.ts");
    const { changes, bases = [], steps = [] } = result;
    run.print(result, () =>
      [
        ...(changes === undefined ? [] : changeLines(changes)),
        ...bases.map(
          (base) =>
            `built the base ${referenceOf(base)}${base.tags.length === 0 ? "" : ` and tagged it ${settings.tag}`}`,
        ),
        describe(name, settings.tag, result, run.options.dryRun === true),
        ...steps.map((step) => `  ${step}`),
      ].join("\n"),
    );
  });
}

async function requestOf({ options }: Run<Options>, name: string): Promise<BuildRequest> {
  const { from, definition } = options;
  const { readAddedFiles } = await import("../../../nodes/image/edit/added-files.ts");
  const added = await readAddedFiles(options.package ?? [], "--package");
  const removed = await readAddedFiles(options.removePackage ?? [], "--remove-package");
  const fromError = from === undefined ? undefined : baseError(from);
  const errors = [
    ...added.packages
      .filter((entry) => !isPackageName(entry) && !Object.hasOwn(added.files, entry))
      .map((entry) => ({
        path: ["--package"],
        message: `${JSON.stringify(entry)} is not a package name, or a .deb or .rpm file`,
      })),
    ...added.errors,
    ...removed.errors,
    ...(fromError === undefined ? [] : [{ path: ["--from"], message: fromError }]),
  ];
  if (errors.length > 0) throw new AppError("invalid", `cannot build ${name}`, { errors });
  return {
    name,
    from: from === undefined ? undefined : resolveBase(from, "."),
    packages: options.package && added.packages,
    addedFiles: added.files,
    removedPackages: options.removePackage && removed.packages,
    definition:
      definition === undefined
        ? undefined
        : resolve(basename(definition) === "image.yaml" ? dirname(definition) : definition),
  };
}

type Settings = NodeImageSettings & SiteDefinitions & { force: boolean };

async function build(run: Run<Options>, request: BuildRequest, settings: Settings): Promise<Outcome> {
  const { buildRequested } = await import("../../../nodes/image/build-recipe.ts");
  const { updateImage } = await import("../../../nodes/image/update.ts");
  const { compareWithFormer } = await import("../../../nodes/image/build-report.ts");
  const { createImageCatalog } = await import("../../../nodes/image/versions.ts");
  const { find } = createImageCatalog(settings.store);
  const former =
    find(request.name, settings.architecture) ??
    find(`${request.name}:${settings.tag}`, settings.architecture);
  const create = run.options.update === true ? updateImage : buildRequested;
  const startedAtMs = performance.now();
  const notes: string[] = [];
  try {
    const result = await createVersion(run, { ...settings, verb: "build", name: request.name }, (controls) =>
      create(request, { ...settings, ...controls, onNote: (note) => notes.push(note) }),
    );
    const { changes, notes: losses } = await compareWithFormer(former, result.version, {
      ...settings,
      signal: run.context.interrupt(),
    });
    notes.push(...losses);
    return {
      ...result,
      ...(changes && { changes }),
      durationMs: Math.round(performance.now() - startedAtMs),
    };
  } finally {
    for (const note of notes) run.terminal.err(`provision: note: ${note}`);
  }
}

/** `version` is absent where one would have to be built. */
type Outcome = Partial<UpdateResult> & { durationMs?: number; changes?: PackageChanges; steps?: string[] };

async function plan(run: Run<Options>, request: BuildRequest, settings: Settings): Promise<Outcome> {
  const options = {
    ...settings,
    onNote: (note: string): void => run.terminal.err(`provision: note: ${note}`),
  };
  if (run.options.update === true) {
    const { planUpdate, stepText } = await import("../../../nodes/image/update-plan.ts");
    return { cached: false, steps: planUpdate(request, options).map(stepText) };
  }
  const { findRequested } = await import("../../../nodes/image/build-recipe.ts");
  const version = await findRequested(request, options);
  return version === undefined ? { cached: false } : { version, cached: true };
}

function describe(
  name: string,
  tag: string,
  { version, cached, durationMs = 0 }: Outcome,
  dryRun: boolean,
): string {
  if (version === undefined) return `would build: ${name}`;
  const full = referenceOf(version);
  if (dryRun) return `nothing to build: ${full} was built from the same definition`;
  if (cached === true) return `${full} is up to date and tagged ${tag} (use --force to rebuild)`;
  return `built ${full} (${formatBytes(version.bytes)}) in ${formatDuration(durationMs)} and tagged it ${tag}`;
}
