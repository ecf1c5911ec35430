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
  description: `Builds a node image from its definition in images/NAME of the checkout, keeps it as a new immutable version in the image store, and tags that version: "current", unless told, is what nodes boot that name only the image. When a version from the very same definition is there already, that one is tagged and nothing is built.

It takes some minutes, about 1.5 GB while it runs, root, and a mirror of Debian. Ctrl-C ends it and leaves nothing behind. Nodes that run keep the version they have booted. No configuration is needed: without one the store is /var/lib/provision/images.`,
  examples: [
    ["sudo provision build-image debian-13", "build it, unless it is built already"],
    [
      "sudo provision build-image debian-13 --force",
      "build it anew, with what Debian's archive offers today",
    ],
    [
      "sudo provision build-image debian-13 --tag canary",
      "for those that boot debian-13:canary; promote-image lets all others follow",
    ],
    ["provision build-image debian-13 --dry-run", "only say whether something would be built"],
  ],
  exitStatus: [
    "0  the version is there and has the tag",
    "1  failed; the store is as it was",
    "2  wrong usage, or a faulty definition",
  ],
};

type Options = NodeImageFlags & { force?: boolean };

/** `provision build-image` */
export function addBuildImage(program: Command, context: CliContext): void {
  const command = define(program, "build-image", text)
    .argument("<image>", "name of the image: a directory below images/")
    .option("--force", "build even when nothing in the definition has changed");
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
  if (dryRun) return `would build nothing: ${full} is built from this definition`;
  if (cached === true)
    return `${full} is ${tag}; its definition has not changed since (--force builds anyway)`;
  return `${full} is built and ${tag}: ${formatBytes(version.bytes)}, in ${formatDuration(durationMs)}`;
}
