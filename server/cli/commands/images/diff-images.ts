import type { Command } from "commander";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { architectureFlag } from "./architecture-flag.ts";
import { findStored, imageStoreOf } from "./image-store.ts";

const text: CommandText = {
  summary: "compare the packages of two image versions",
  description: `Lists the Debian or RPM packages that have another version (~), were added (+) or were removed (-) in the second image, a change of the kernel, the users and groups that have another ID, and the added drivers that the second image lacks. Other files are not compared.`,
  examples: [
    ["provision diff-images work work:canary", "show what promoting the canary would change"],
    ["provision diff-images debian-13 work --json", "list what work adds to its base"],
  ],
  exitStatus: [
    "0  the versions were compared, whether or not they differ",
    "1  a version was not found, or has no package database",
    "2  usage error",
  ],
};

type Options = { architecture?: ImageArchitecture; imageStore?: string };

export function addDiffImages(program: Command, context: CliContext): void {
  const command = define(program, "diff-images", text)
    .argument("<image>", "the old version: NAME, NAME@VERSION or NAME:TAG")
    .argument("<image>", "the new version")
    .option("--architecture <name>", "amd64 or arm64, for tags that have both", architectureFlag)
    .option("--image-store <directory>", "image store (default: imageStore in the configuration)");
  act<Options>(command, text, "reads", context, async (run, first = "", second = "") => {
    const { changeLines, comparePackages } = await import("../../../nodes/image/package-changes.ts");
    const store = run.options.imageStore ?? imageStoreOf(run);
    // A fixed version has one architecture, which then also applies to a tag on the other side.
    const fixed = [first, second].find((reference) => reference.includes("@"));
    const { architecture } = await findStored(store, fixed ?? second, run.options.architecture);
    const [from, to] = await Promise.all([
      findStored(store, first, architecture),
      findStored(store, second, second.includes("@") ? run.options.architecture : architecture),
    ]);
    const changes = await comparePackages(from, to, {
      signal: context.interrupt(),
      environment: context.env,
    });
    run.print(changes, () => changeLines(changes).join("\n"));
  });
}
