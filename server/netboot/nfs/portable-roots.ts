import path from "node:path";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Run } from "./backend.ts";
import type { NfsExports } from "./exports.ts";
import { hasOwnExportId } from "./ganesha-config.ts";
import { mountedRoots, mountPointOf, mountRoot, type RootFile, unmountRoot } from "./root-mounts.ts";

/** A node needs longer than this from its boot script to its root, and it retries the mount. */
const checkIntervalMs = 3000;

/** Returns the file that exists while nodes may use the mounts. While the option is on, it holds the time when it was turned on. */
export function portableMarker(nfsDirectory: string): string {
  return path.join(nfsDirectory, "roots-were-portable");
}

/** Returns the time since which boot scripts have named the mounts. */
export function portableSinceMs(stateDirectory: string): number {
  return Number(readOrEmpty(portableMarker(path.join(stateDirectory, "nfs")))) || Infinity;
}

export type PortableRootsDeps = {
  /** Returns the versions that nodes run or may boot, the oldest first. */
  wanted: () => readonly RootFile[];
  exports: NfsExports;
  run: Run;
  log: Log;
};

/**
 * Keeps the needed root files mounted in file systems of their own (root-mounts.ts), so that another head can continue to serve them.
 * If a file cannot be mounted, nodes read it from the image store.
 */
export class PortableRoots {
  readonly isEnabled: boolean;
  /** The reason for each mount point that could not be mounted. It is not tried again, so that boot scripts stay valid. */
  readonly #failures = new Map<string, string>();
  #directories: readonly string[] = [];
  #loop: Loop | undefined;

  constructor(isEnabled: boolean) {
    this.isEnabled = isEnabled;
  }

  /** Returns the path under which a node that boots now finds the root file. */
  pathOf(root: RootFile): string {
    const { squashfs: file = "" } = root;
    const mountPoint = mountPointOf(root);
    return this.isEnabled && !this.#failures.has(mountPoint) ? `${mountPoint}/${path.basename(file)}` : file;
  }

  /** Returns the mount points to export. */
  directories(): readonly string[] {
    return this.#directories;
  }

  problem(): string | undefined {
    const [[mountPoint, reason] = []] = this.#failures;
    if (mountPoint === undefined) return undefined;
    return `another head cannot take over the nodes that boot ${path.basename(mountPoint)}: ${reason}`;
  }

  /** Mounts the roots that are needed now, and then follows the image store. */
  async start(deps: PortableRootsDeps): Promise<void> {
    await this.#apply(deps);
    const failure = "cannot update the mounts of the root files; retrying";
    this.#loop = every({ pauseMs: checkIntervalMs, log: deps.log, failure }, () => this.#apply(deps));
  }

  /** Stops following the image store. With `run`, also unmounts the roots. */
  async stop(run?: Run): Promise<void> {
    if (this.#loop === undefined) return;
    await this.#loop.stop();
    this.#loop = undefined;
    if (run !== undefined) for (const mountPoint of mountedRoots()) await unmountRoot(mountPoint, run);
  }

  async #apply({ wanted: roots, exports, run, log }: PortableRootsDeps): Promise<void> {
    const wanted = new Map(roots().map((root) => [mountPointOf(root), root]));
    const present = mountedRoots();
    const mounted = present.filter((mountPoint) => wanted.has(mountPoint));
    for (const mountPoint of this.#failures.keys())
      if (!wanted.has(mountPoint)) this.#failures.delete(mountPoint);
    for (const [mountPoint, root] of wanted) {
      if (mounted.includes(mountPoint) || this.#failures.has(mountPoint)) continue;
      try {
        if (!hasOwnExportId(mountPoint, exports, mounted))
          throw new Error("its export ID is taken; build the image again with --force");
        await mountRoot(root, run);
        mounted.push(mountPoint);
      } catch (error) {
        this.#failures.set(mountPoint, messageOf(error));
        log.warn(
          { mountPoint, error: messageOf(error) },
          "cannot mount a root file; nodes read it from the image store",
        );
      }
    }
    if (mounted.sort().join() !== this.#directories.join()) this.#directories = mounted;
    for (const mountPoint of present.filter((each) => !wanted.has(each))) await unmountRoot(mountPoint, run);
  }
}
