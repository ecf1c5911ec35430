import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { dryRunOf, reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "let a tag name another version of an image",
  description: `Lets a tag name the version given, in one step: nodes that boot by this tag take that version when they boot next, those that run keep theirs. Without --tag it is "current", what nodes boot that name only the image. rollback-image goes back.

A canary is a tag and a group: build with --tag canary, let a few nodes boot it (add-group canary --image debian-13:canary, and set-node n001 --group canary,compute), and when they are well promote debian-13:canary.`,
  examples: [
    ["provision promote-image debian-13:canary", "what the canaries run is for everybody"],
    ["provision promote-image debian-13@20261122-3f9a1c04", "one version, by its name"],
    [
      "provision promote-image debian-13@20261122-3f9a1c04 --tag canary",
      "only for those that boot debian-13:canary",
    ],
  ],
};

/** `provision promote-image` */
export function addPromoteImage(program: Command, context: CliContext): void {
  const command = define(program, "promote-image", text)
    .argument("<image>", "version: NAME@VERSION or NAME:TAG")
    .option("--tag <name>", "tag that is to name it (default: current)");
  act<{ tag?: string }>(command, text, "changes", context, async (run, reference = "") => {
    const { tag } = run.options;
    const request = { reference, ...(tag === undefined ? {} : { tag }), ...dryRunOf(run) };
    const answer = await run.head((head) => head.call("POST /api/images/promote", request));
    reportImageChange(run, "move", answer);
  });
}
