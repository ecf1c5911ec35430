import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import type { BuildResult } from "../../../image/build.ts";
import { systemClock } from "../../../lib/clock.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatDuration } from "../../../../common/time.ts";
import {
  addNodeImageFlags,
  type NodeImageFlags,
  nodeImageSettings,
  type NodeImageSettings,
} from "./node-image-flags.ts";
import { createProgressReport } from "../../output/progress.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "build a node image from its definition",
  description: `Builds a node image from the definition in images/NAME of the checkout, stores it as a new immutable version and tags it. The default tag is "current": nodes whose image is given without a tag or version boot it. If the store already has a version built from an identical definition, that version is tagged and nothing is built.

A build takes a few minutes and needs root, a Debian mirror and about 1.8 GB of free space in the image store. Ctrl-C cancels it and removes the partial build. Running nodes keep the version they booted. No configuration file is required; without one, the image store is /var/lib/provision/images.`,
  examples: [
    ["sudo provision build-image debian-13", "build the image unless it is up to date"],
    [
      "sudo provision build-image debian-13 --force",
      "rebuild with the latest packages from the Debian archive",
    ],
    [
      "sudo provision build-image debian-13 --tag canary",
      "build for the nodes that boot debian-13:canary; use promote-image to roll it out to the rest",
    ],
    ["provision build-image debian-13 --dry-run", "show whether a build is needed"],
  ],
  exitStatus: [
    "0  the version exists and is tagged",
    "1  the build failed; the image store is unchanged",
    "2  usage error or invalid image definition",
  ],
};

type Options = NodeImageFlags & { force?: boolean };

/** `provision build-image` */
export function addBuildImage(program: Command, context: CliContext): void {
  const command = define(program, "build-image", text)
    .argument("<image>", "image name: a directory under images/")
    .option("--force", "build even if the definition has not changed");
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, name = "") => {
    const settings = { ...nodeImageSettings(run, name), force: run.options.force === true };
    const result = run.options.dryRun === true ? await plan(settings) : await build(run, settings);
    if (run.options.json === true) run.json(result);
    else run.terminal.out(describe(name, settings.tag, result, run.options.dryRun === true));
  });
}

type Settings = NodeImageSettings & { force: boolean };

async function build(run: Run<Options>, settings: Settings): Promise<Outcome> {
  const { buildImage } = await import("../../../image/build.ts");
  const report = createProgressReport(run.terminal, systemClock);
  const timer = setInterval(report.tick, 1000);
  const startedAtMs = Date.now();
  try {
    const result = await buildImage({
      ...settings,
      onProgress: report.update,
      signal: run.context.interrupt(),
      log: run.log(),
    });
    return { ...result, durationMs: Date.now() - startedAtMs };
  } finally {
    clearInterval(timer);
    report.end();
  }
}

/** `version` is absent where one would have to be built. */
type Outcome = Partial<BuildResult> & { durationMs?: number };

async function plan({ force, ...settings }: Settings): Promise<Outcome> {
  const { builtVersion } = await import("../../../image/build.ts");
  const version = force ? undefined : await builtVersion(settings);
  return version === undefined ? { cached: false } : { version, cached: true };
}

function describe(
  name: string,
  tag: string,
  { version, cached, durationMs = 0 }: Outcome,
  dryRun: boolean,
): string {
  if (version === undefined) return `would build: ${name}`;
  const full = `${version.name}@${version.version}`;
  if (dryRun) return `nothing to build: ${full} was built from the same definition`;
  if (cached === true) return `${full} is up to date and tagged ${tag} (use --force to rebuild)`;
  return `built ${full} (${formatBytes(version.bytes)}) in ${formatDuration(durationMs)} and tagged it ${tag}`;
}
