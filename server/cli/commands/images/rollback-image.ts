import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { architectureFlag, type ArchitectureOption } from "./architecture-flag.ts";
import { reportImageChange } from "./image-changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "point a tag back at its previous image version",
  description: `Points "current", or another tag, back at the version it had before. Each further rollback goes back one more version; removed versions are skipped. Nodes get the version at their next boot. Each architecture of a tag has its own history.`,
  examples: [
    ["provision rollback-image debian-13", "return to the previous version"],
    ["provision rollback-image debian-13 --dry-run", "show which version a rollback would restore"],
    ["provision rollback-image debian-13 --tag canary", "roll back the canary tag"],
    ["provision rollback-image debian-13 --architecture arm64", "roll back only the arm64 nodes"],
  ],
};

/** `provision rollback-image` */
export function addRollbackImage(program: Command, context: CliContext): void {
  const command = define(program, "rollback-image", text)
    .argument("<image>", "image name")
    .option("--tag <name>", "tag to roll back (default: current)")
    .option("--architecture <name>", "amd64 or arm64; required if the tag has both", architectureFlag)
    .option("--without-standby", "move the tag even if the standby head lacks the version");
  act<{ tag?: string; withoutStandby?: boolean } & ArchitectureOption>(
    command,
    text,
    "changes",
    context,
    async (run, name = "") => {
      const { tag, architecture, dryRun, withoutStandby } = run.options;
      const request = { name, tag, architecture, dryRun, withoutStandby };
      const answer = await run.head((head) => head.call("POST /api/v1/images/rollback", request));
      reportImageChange(run, "move", answer);
    },
  );
}
