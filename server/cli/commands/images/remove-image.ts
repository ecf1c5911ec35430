import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { dryRunOf, reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "remove a version of an image, or a tag",
  description: `Removes a version of an image from the store, or, of NAME:TAG, only the tag. It refuses, and says whose it is, while the version has a tag, while the site, a group or a node names it, and while a node runs that has booted it: its root would be taken away under it.`,
  examples: [
    ["provision remove-image debian-13@20261122-3f9a1c04", "remove one version"],
    ["provision remove-image debian-13:canary", "take the tag away, and leave the version"],
    ["provision collect-images --dry-run", "what nobody needs any more"],
  ],
};

/** `provision remove-image` */
export function addRemoveImage(program: Command, context: CliContext): void {
  const command = define(program, "remove-image", text).argument(
    "<image>",
    "version or tag: NAME@VERSION or NAME:TAG",
  );
  act(command, text, "changes", context, async (run, reference = "") => {
    const request = { reference, ...dryRunOf(run) };
    const answer = await run.head((head) => head.call("DELETE /api/images", request));
    reportImageChange(run, "remove", answer);
  });
}
