import { type Command, InvalidArgumentError } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { dryRunOf, reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "remove versions of images that nobody needs",
  description: `Removes versions from the image store that have no tag, that neither the site nor a group nor a node names, that no node runs, and to which no tag would roll back. Of each image the newest few of these stay.`,
  examples: [
    ["provision collect-images --dry-run", "only say what would go"],
    ["provision collect-images debian-13 --keep 0", "of one image everything that is not needed"],
  ],
};

/** `provision collect-images` */
export function addCollectImages(program: Command, context: CliContext): void {
  const command = define(program, "collect-images", text)
    .argument("[image]", "name of an image (default: all)")
    .option("--keep <count>", "versions without a tag that stay of each image (default: 3)", countOf);
  act<{ keep?: number }>(command, text, "changes", context, async (run, name) => {
    const { keep } = run.options;
    const request = {
      ...(name === undefined ? {} : { name }),
      ...(keep === undefined ? {} : { keep }),
      ...dryRunOf(run),
    };
    const answer = await run.head((head) => head.call("POST /api/images/collect", request));
    reportImageChange(run, "remove", answer);
  });
}

function countOf(value: string): number {
  if (/^\d{1,4}$/.test(value)) return Number(value);
  throw new InvalidArgumentError("it takes a number.");
}
