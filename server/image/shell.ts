import { cpSync } from "node:fs";
import path from "node:path";
import { execa } from "execa";
import { AppError } from "../lib/errors.ts";
import type { ImageVersion } from "../model/image.ts";
import { resolveInside } from "./foreign-tree.ts";
import { adoptTree, type ImportOptions } from "./import.ts";
import { runInside, sharedPlace } from "./inside.ts";

export type ShellOptions = Omit<ImportOptions, "source" | "name"> & {
  image: ImageVersion;
  /** False: the shell reads its commands from standard input. */
  terminal: boolean;
  /** Asked when the shell has ended well; false: nothing becomes of it. */
  confirm: () => Promise<boolean>;
};

const shellOf = (root: string): string =>
  resolveInside(root, "/bin/bash") === undefined ? "/bin/sh" : "/bin/bash";

/**
 * Runs a shell in a copy of an image version. If it exits with 0 and the user confirms, saves the copy and returns
 * the new version. Returns undefined if the user declines.
 */
export async function shellImage(options: ShellOptions): Promise<ImageVersion | undefined> {
  const { image, signal, terminal } = options;
  const declined = new AppError("conflict", "changes discarded");
  try {
    return await adoptTree(
      { ...options, name: image.name },
      {
        description: `shell in ${image.name}@${image.version}`,
        bring: async (workspace, root) => {
          options.onProgress({ phase: "copying the image", percent: 1 });
          const copied = await execa("cp", ["-a", "--reflink=auto", image.root, root], {
            reject: false,
            stdin: "ignore",
            cancelSignal: signal,
          });
          if (copied.failed) throw new AppError("environment", `cannot copy the image: ${copied.stderr}`);
          const shared = path.join(workspace, ".nothing");
          cpSync(options.definitionDirectory, shared, { recursive: true });
          const ended = await runInside(
            {
              root,
              shared,
              command: [shellOf(root), ...(terminal ? ["-i"] : [])],
              network: true,
              terminal,
              path: options.environment["PATH"],
              environment: {
                HOME: "/root",
                TERM: options.environment["TERM"] ?? "dumb",
                PS1: `${image.name} \\w # `,
                PROVISION_DEFINITION: sharedPlace,
              },
            },
            { stdin: "inherit", stdout: "inherit", stderr: "inherit", cancelSignal: signal },
          );
          signal.throwIfAborted();
          if (ended.exitCode !== 0) {
            throw new AppError(
              "conflict",
              `the shell exited with status ${ended.exitCode ?? "unknown"}; changes discarded`,
            );
          }
          if (!(await options.confirm())) throw declined;
        },
      },
    );
  } catch (error) {
    if (error === declined) return undefined;
    throw error;
  }
}
