import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { architectureFlag, type ArchitectureOption } from "./architecture-flag.ts";
import { reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "point a tag at another image version",
  description: `Atomically points a tag at the given version. Nodes that use the tag get this version at their next boot; running nodes are not affected. The default tag is "current", which nodes boot when their image is given without a tag or version. Use rollback-image to undo a promotion.

A tag has one version for each architecture. NAME:TAG promotes all of them; NAME@VERSION moves the tag only for the architecture of that version.

For a canary rollout, build with --tag canary and boot a few nodes from it (add-group canary --image debian-13:canary, then set-node n001 --group canary,compute). If they work, promote debian-13:canary.`,
  examples: [
    ["provision promote-image debian-13:canary", "make the canary version the current one"],
    ["provision promote-image debian-13@20261122-3f9a1c04", "make a specific version the current one"],
    [
      "provision promote-image debian-13@20261122-3f9a1c04 --tag canary",
      "change only the nodes that boot debian-13:canary",
    ],
  ],
};

/** `provision promote-image` */
export function addPromoteImage(program: Command, context: CliContext): void {
  const command = define(program, "promote-image", text)
    .argument("<image>", "version to promote: NAME@VERSION or NAME:TAG")
    .option("--tag <name>", "tag to point at the version (default: current)")
    .option(
      "--architecture <name>",
      "promote only the version for amd64 or arm64 (default: every architecture of the tag)",
      architectureFlag,
    )
    .option("--without-standby", "move the tag even if the standby head lacks the version");
  act<{ tag?: string; withoutStandby?: boolean } & ArchitectureOption>(
    command,
    text,
    "changes",
    context,
    async (run, reference = "") => {
      const { tag, architecture, dryRun, withoutStandby } = run.options;
      const request = { reference, tag, architecture, dryRun, withoutStandby };
      const answer = await run.head((head) => head.call("POST /api/v1/images/promote", request));
      reportImageChange(run, "move", answer);
    },
  );
}
