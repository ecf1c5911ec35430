import { createInterface } from "node:readline/promises";
import type { Command } from "commander";
import { AppError } from "../../../lib/errors.ts";
import { imageNameOf } from "../../../model/image-reference.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addNodeImageFlags, type NodeImageFlags, nodeImageSettings } from "./node-image-flags.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "change an image by hand, in a shell in a copy of it",
  description: `Starts a shell in a copy of an image version, with this machine's network and nothing else of it. When the shell ends with status 0 and you say yes, the copy becomes a new version with the tag; otherwise, and on Ctrl-C at the question, nothing of it is left. Where standard input is no terminal the shell reads its commands from there, and --yes is needed.

A definition in images/ is the better place for what is to last: the next build knows nothing of what was done here.`,
  examples: [
    [
      "sudo provision shell-image debian-13 --tag canary",
      "try something; exit ends it, exit 1 throws it away",
    ],
    ["echo 'apt-get install -y htop' | sudo provision shell-image debian-13 --yes", "without a terminal"],
  ],
  exitStatus: [
    "0  the new version is there, or was declined",
    "1  failed, or the shell ended with another status than 0; the store is as it was",
    "2  wrong usage",
  ],
};

type Options = NodeImageFlags & { definition: string; yes?: boolean };

/** `provision shell-image` */
export function addShellImage(program: Command, context: CliContext): void {
  const command = define(program, "shell-image", text)
    .argument("<image>", "NAME, NAME@VERSION or NAME:TAG")
    .option("--yes", "keep what the shell has made without a question")
    .option(
      "--definition <name>",
      "directory below images/ whose dracut module and drivers the initrd gets (default: debian-13)",
      "debian-13",
    );
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, reference = "") => {
    const { yes = false, dryRun = false, json = false } = run.options;
    const { terminal } = run;
    const settings = nodeImageSettings(run, run.options.definition);
    const { createImageCatalog } = await import("../../../image/versions.ts");
    const image = createImageCatalog(settings.store).find(reference);
    if (image === undefined) {
      throw new AppError("not-found", `the image ${reference} is not in ${settings.store}`, {
        hint: "provision list-images",
      });
    }
    const full = `${image.name}@${image.version}`;
    if (dryRun) {
      if (json) run.json({ dryRun, version: image });
      else terminal.out(`would start a shell in a copy of ${full}`);
      return;
    }
    if (!terminal.interactive && !yes) {
      throw usageError("", "nobody is there to answer whether it is to be kept", "--yes");
    }
    const { shellImage } = await import("../../../image/shell.ts");
    const version = await shellImage({
      ...settings,
      image,
      terminal: terminal.interactive,
      onProgress: ({ phase }) => terminal.err(`provision: ${phase}`),
      signal: run.context.interrupt(),
      log: run.log(),
      confirm: async () => yes || (await ask(imageNameOf(reference), settings.tag, run.context.interrupt())),
    });
    if (json) run.json({ version: version ?? null });
    else if (version === undefined) terminal.out("nothing was kept");
    else terminal.out(`${version.name}@${version.version} is made of ${full} and ${settings.tag}`);
  });
}

async function ask(name: string, tag: string, signal: AbortSignal): Promise<boolean> {
  const question = createInterface({ input: process.stdin, output: process.stdout });
  try {
    const answer = await question.question(`Make a new version of ${name} of this, tagged ${tag}? [y/N] `, {
      signal,
    });
    return /^y(?:es)?$/i.test(answer.trim());
  } finally {
    question.close();
  }
}
