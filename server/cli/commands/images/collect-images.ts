import type { Command } from "commander";
import { act, type CommandText, define, wholeNumber } from "../../define.ts";
import { reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "remove unused image versions",
  description: `Removes unused versions from the image store. A version is kept if it has a tag, if the configuration file, a group or a node refers to it, if a node is running it, or if rollback-image would return to it. The newest untagged versions of each image and architecture are also kept (see --keep).`,
  examples: [
    ["provision collect-images --dry-run", "list the versions that would be removed"],
    ["provision collect-images debian-13 --keep 0", "remove every unused version of debian-13"],
  ],
};

/** `provision collect-images` */
export function addCollectImages(program: Command, context: CliContext): void {
  const command = define(program, "collect-images", text)
    .argument("[image]", "image name (default: all images)")
    .option(
      "--keep <count>",
      "number of untagged versions to keep per image and architecture (default: 3)",
      wholeNumber(0, 9999),
    );
  act<{ keep?: number }>(command, text, "changes", context, async (run, name) => {
    const request = { name, keep: run.options.keep, dryRun: run.options.dryRun };
    const answer = await run.head((head) => head.call("POST /api/v1/images/collect", request));
    reportImageChange(run, "remove", answer);
  });
}
