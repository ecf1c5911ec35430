import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { architectureFlag, type ArchitectureOption } from "./architecture-flag.ts";
import { reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";
import { usageError } from "../../output/problem.ts";

const text: CommandText = {
  summary: "remove an image version or a tag",
  description: `Removes a version (NAME@VERSION) from the image store, or removes only a tag (NAME:TAG).

A version cannot be removed while it has a tag, while the configuration file, a group or a node refers to it, or while a node is running it, because that node would lose its root file system. The error lists what still uses the version.`,
  examples: [
    ["provision remove-image debian-13@20261122-3f9a1c04", "remove one version"],
    ["provision remove-image debian-13:canary", "remove the tag and keep the version"],
    [
      "provision remove-image debian-13:current --architecture arm64",
      "stop offering the image to arm64 machines",
    ],
    ["provision collect-images --dry-run", "list the unused versions"],
  ],
};

/** `provision remove-image` */
export function addRemoveImage(program: Command, context: CliContext): void {
  const command = define(program, "remove-image", text)
    .argument("<image>", "version or tag: NAME@VERSION or NAME:TAG")
    .option(
      "--architecture <name>",
      "remove a tag only for amd64 or arm64 (default: for every architecture)",
      architectureFlag,
    );
  act<ArchitectureOption>(command, text, "changes", context, async (run, reference = "") => {
    if (reference === "") throw usageError("image", "expected NAME@VERSION or NAME:TAG");
    const request = { reference, architecture: run.options.architecture, dryRun: run.options.dryRun };
    const answer = await run.head((head) => head.call("DELETE /api/v1/images/:reference", request));
    reportImageChange(run, "remove", answer);
  });
}
