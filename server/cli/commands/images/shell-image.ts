import type { Command } from "commander";
import { imageNameOf } from "../../../state/model/image-reference.ts";
import { act, type CommandText, define } from "../../define.ts";
import { referenceOf } from "../../../state/model/image.ts";
import { findStored, imageStoreOf } from "./image-store.ts";
import { addNodeImageFlags, type NodeImageFlags, nodeImageSettings } from "./node-image-flags.ts";
import { createVersion } from "./new-version.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";
import { ask } from "../../prompt.ts";

const text: CommandText = {
  summary: "modify a copy of an image in a shell and save it as a new version",
  description: `Starts a shell in a copy of an image version. The shell shares this machine's network but is otherwise isolated from it. If the shell exits with status 0 and you confirm, the copy is saved as a new version and tagged. Otherwise, or if you press Ctrl-C at the prompt, the copy is discarded. If standard input is not a terminal, the shell reads its commands from it and --yes is required.

apt-get install or dnf install works in the shell, and packages do not start their services. DKMS modules are built for the image's kernel when the shell exits.

The next build-image does not include changes made here, unless it has --update. Make permanent changes with build-image --package or an image definition.`,
  examples: [
    [
      "sudo provision shell-image debian-13 --tag canary",
      "try out a change; exit offers to save it, exit 1 discards it",
    ],
    [
      "echo 'apt-get install -y strace' | sudo provision shell-image debian-13 --yes",
      "install a package from a script",
    ],
  ],
  exitStatus: [
    "0  the new version was saved, or you declined to save it",
    "1  failed, or the shell exited with a non-zero status; the image store is unchanged",
    "2  usage error",
  ],
};

type Options = NodeImageFlags & { definition?: string; yes?: boolean };

export function addShellImage(program: Command, context: CliContext): void {
  const command = define(program, "shell-image", text)
    .argument("<image>", "NAME, NAME@VERSION or NAME:TAG")
    .option("--yes", "save the changes without asking for confirmation")
    .option(
      "--definition <name>",
      "debian-13 for an image with a kernel and systemd, or busybox (default: detected from the image)",
    );
  addNodeImageFlags(command);
  act<Options>(command, text, "changes", context, async (run, reference = "") => {
    const { yes = false, dryRun = false, json = false } = run.options;
    const { terminal } = run;
    const store = run.options.imageStore ?? imageStoreOf(run);
    const image = await findStored(store, reference, run.options.architecture);
    const { Tree } = await import("../../../nodes/image/foreign-tree.ts");
    const { systemdOf } = await import("../../../nodes/image/adapt/tree-check.ts");
    const detected = systemdOf(new Tree(image.root)) === undefined ? "busybox" : "debian-13";
    const settings = nodeImageSettings(run, run.options.definition ?? detected);
    const full = referenceOf(image);
    if (dryRun) {
      if (json) run.json({ dryRun, version: image });
      else terminal.out(`would start a shell in a copy of ${full}`);
      return;
    }
    if (!terminal.interactive && !yes) {
      throw usageError("", "cannot ask whether to save the changes: not running in a terminal", "--yes");
    }
    const { shellImage } = await import("../../../nodes/image/edit/shell.ts");
    const options = {
      ...settings,
      image,
      onNote: (note: string) => terminal.err(`provision: note: ${note}`),
      terminal: terminal.interactive,
      output: json && !terminal.interactive ? ("stderr" as const) : ("stdout" as const),
      confirm: async () =>
        yes ||
        (await ask(
          `Save the changes as a new version of ${imageNameOf(reference)}, tagged ${settings.tag}? [y/N] `,
          run.context.interrupt(),
        )),
    };
    const { version } = await createVersion(
      run,
      { ...settings, verb: "edit", name: full },
      async (controls) => ({ version: await shellImage({ ...options, ...controls }) }),
      // A line that is redrawn would disturb the shell.
      { update: ({ phase }) => terminal.err(`provision: ${phase}`), tick: () => {}, end: () => {} },
    );
    if (json) run.json({ version: version ?? null });
    else if (version === undefined) terminal.out("changes discarded");
    else
      terminal.out(`created ${version.name}@${version.version} from ${full} and tagged it ${settings.tag}`);
  });
}
