import { cpSync } from "node:fs";
import path from "node:path";
import { removeTreeSync } from "../../../../common/remove-tree.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import { ancestryOf } from "../ancestry.ts";
import { copyEditScripts } from "./derive-inputs.ts";
import { dkmsFailure } from "./dkms-failure.ts";
import { prepareArchitecture } from "../cross-build.ts";
import { resolveInside } from "../foreign-tree.ts";
import { replaceRuntime, separateRuntime } from "../adapt/runtime.ts";
import { commonInitrdPlace } from "../initrd/initrd.ts";
import { adaptFor, adoptTree, type ImportOptions } from "../import.ts";
import { proxyVariables, runInside, sharedPlace } from "../inside.ts";
import { shareMirrors } from "../mirrors/mirror-files.ts";
import { packageManagerOf } from "../packages.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { copyRoot } from "../workspace.ts";

export type ShellOptions = Omit<ImportOptions, "source" | "name"> & {
  image: ImageVersion;
  /** False: the shell reads its commands from standard input. */
  terminal: boolean;
  /** Where the shell's standard output goes. */
  output: "stdout" | "stderr";
  /** Asked when the shell has ended well; false: nothing becomes of it. */
  confirm: () => Promise<boolean>;
};

const shellOf = (root: string): string =>
  resolveInside(root, "/bin/bash") === undefined ? "/bin/sh" : "/bin/bash";

/**
 * Runs a shell in a copy of an image version. If it exits with 0 and the user confirms, saves the copy and returns
 * the new version. Returns undefined if the user declines.
 */
export async function shellImage(given: ShellOptions): Promise<ImageVersion | undefined> {
  const options = await prepareArchitecture({ ...given, architecture: given.image.architecture });
  const { image, signal, terminal } = options;
  const { additions, node = { sha256: "" } } = manifestOf(image) ?? {};
  const declined = new AppError("conflict", "changes discarded");
  try {
    return await adoptTree(
      { ...options, name: image.name },
      {
        description: `shell in ${image.name}@${image.version}`,
        parent: image,
        inherited: {
          ...ancestryOf(image, createImageCatalog(options.store)),
          kernelArguments: [...image.kernelArguments],
          ...(additions === undefined ? {} : { additions }),
        },
        bring: async (tree, definition, notes) => {
          const { root } = tree;
          options.onProgress({ phase: "copying the image", percent: 1 });
          await copyRoot(image, root, signal);
          // All preparation comes before the shell, so that it undoes no edit.
          const runtime = await replaceRuntime(tree, await separateRuntime(tree, node, options), options);
          if (definition.dracut !== undefined && !tree.has(commonInitrdPlace))
            notes.push(...(await adaptFor(tree, definition, options)));
          const shared = path.join(path.dirname(root), ".shell");
          cpSync(options.definitionDirectory, shared, { recursive: true });
          copyEditScripts(shared, packageManagerOf(root));
          const startedAtMs = Date.now();
          const ended = await runInside(
            {
              root,
              shared,
              command: [
                "/bin/sh",
                `${sharedPlace}/edit.sh`,
                "shell",
                shellOf(root),
                ...(terminal ? ["-i"] : []),
              ],
              mirrors: shareMirrors(root, shared, options.mirrors).directories,
              network: true,
              terminal,
              path: options.environment["PATH"],
              environment: {
                HOME: "/root",
                HISTFILE: "",
                KERNEL_VERSION: image.kernelVersion,
                TERM: options.environment["TERM"] ?? "dumb",
                ...proxyVariables(options.environment),
                ...(terminal ? {} : { DEBIAN_FRONTEND: "noninteractive" }),
                PS1: `${image.name} \\w # `,
                PROVISION_DEFINITION: sharedPlace,
              },
            },
            {
              stdin: "inherit",
              stdout: options.output === "stdout" ? 1 : 2,
              stderr: "inherit",
              cancelSignal: signal,
            },
          );
          signal.throwIfAborted();
          removeTreeSync(shared);
          if (ended.exitCode !== 0) {
            const dkms = dkmsFailure(root, path.join(options.store, image.name), startedAtMs);
            const discarded = `the shell exited with status ${ended.exitCode ?? "unknown"}; changes discarded`;
            throw new AppError(
              "conflict",
              dkms === undefined ? discarded : `${discarded}\n${dkms.message}`,
              dkms?.hint === undefined ? {} : { hint: dkms.hint },
            );
          }
          if (!(await options.confirm())) throw declined;
          return runtime;
        },
      },
    );
  } catch (error) {
    if (error === declined) return undefined;
    throw error;
  }
}
