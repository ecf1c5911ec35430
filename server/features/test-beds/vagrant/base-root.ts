import { createHash } from "node:crypto";
import { existsSync, readFileSync, renameSync } from "node:fs";
import path from "node:path";
import { removeTreeSync } from "../../../../common/remove-tree.ts";
import { customizeScript, type ImageDefinition, systemdInit } from "../../../nodes/image/definition.ts";
import { runMmdebstrap } from "../../../nodes/image/mmdebstrap.ts";
import { type BuildProgress, createProgressReader } from "../../../nodes/image/progress.ts";
import { openWorkspace, removeWorkspace } from "../../../nodes/image/workspace.ts";
import type { Mirrors } from "../../../state/model/mirrors.ts";
import { pinnedNode, vagrantDirectory } from "../../../paths.ts";

const suites = { 12: "bookworm", 13: "trixie" } as const;

export type DebianRelease = keyof typeof suites;

export type BaseRootOptions = {
  /** Default: 13. */
  release?: DebianRelease;
  /** Debian packages in addition to the kernel, systemd, the SSH server and sudo. */
  packages: readonly string[];
  /** Stores one root file system for each set of packages. */
  cacheDirectory: string;
  /** Install the packages again, although the cache has a root with them. */
  refresh?: boolean;
  /** PATH and proxies. */
  environment: Readonly<Record<string, string | undefined>>;
  mirrors?: Mirrors;
  onProgress: (progress: BuildProgress) => void;
  signal: AbortSignal;
};

const definitionDirectory = path.join(vagrantDirectory, "box");

const basePackages = [
  "linux-image-cloud-amd64",
  "initramfs-tools",
  "zstd",
  "systemd-sysv",
  "systemd-resolved",
  "udev",
  "dbus",
  "login",
  "openssh-server",
  "sudo",
  "iproute2",
  "procps",
];

/**
 * Calls `use` with a Debian root file system that has the packages, and an empty working directory on the same
 * file system. The root comes from the cache if possible; `use` must not change it.
 */
export async function withBaseRoot(
  options: BaseRootOptions,
  use: (root: string, workspace: string) => Promise<void>,
): Promise<void> {
  const definition = definitionWith(options);
  const store = path.join(options.cacheDirectory, cacheKey(definition));
  const root = path.join(store, definition.name, "rootfs");
  const workspace = await openWorkspace(store, definition.name);
  try {
    if (options.refresh === true || !existsSync(root)) {
      const built = path.join(workspace, "base");
      const readProgress = createProgressReader();
      await runMmdebstrap({
        definition,
        definitionDirectory,
        architecture: "amd64",
        nodeBinary: pinnedNode,
        root: built,
        logFile: path.join(store, "build.log"),
        environment: options.environment,
        mirrors: options.mirrors ?? {},
        isolated: true,
        signal: options.signal,
        onLine: (line) => {
          const progress = readProgress(line);
          if (progress !== undefined) options.onProgress(progress);
        },
      });
      // Renames only, so that an interruption cannot leave half a root in the cache.
      const outdated = path.join(workspace, "outdated");
      if (existsSync(root)) renameSync(root, outdated);
      renameSync(built, root);
      removeTreeSync(outdated);
    }
    await use(root, workspace);
  } finally {
    await removeWorkspace(workspace);
  }
}

function definitionWith({ release = 13, packages }: BaseRootOptions): ImageDefinition {
  return {
    name: `debian-${release}`,
    suite: suites[release],
    components: ["main"],
    architectures: ["amd64"],
    sourceDateEpoch: Date.UTC(2026, 0, 1) / 1000,
    variant: "apt",
    packages: [...new Set([...basePackages, ...packages])].toSorted(),
    packagesByArchitecture: {},
    dpkgExclude: ["/usr/share/doc/*", "/usr/share/info/*", "/usr/share/locale/*"],
    dpkgInclude: ["/usr/share/doc/*/copyright"],
    kernelArguments: [],
    init: systemdInit,
  };
}

function cacheKey(definition: ImageDefinition): string {
  return createHash("sha256")
    .update(JSON.stringify(definition))
    .update(readFileSync(path.join(definitionDirectory, customizeScript)))
    .digest("hex")
    .slice(0, 16);
}
