import { isWithin as contains, pathsOverlap } from "../../../common/paths.ts";
import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Config } from "../../state/config/config.ts";
import { maxNfsLeaseSeconds } from "../../state/config/exports.ts";

/**
 * What the NFS server exports, the same for every backend. A client names a directory by its real path on the head
 * (Ganesha's `Pseudo` is its `Path`, and the kernel's server shows real paths by itself), so no table is needed to get
 * from an image's root directory to what a node mounts.
 */
export type NfsExports = {
  /** The head's address on the served network: what the server listens on. */
  address: Ipv4;
  port: number;
  /** Every export: the image store, the shared directory, then those under `exports` in the configuration. */
  directories: readonly ExportedDirectory[];
  /** The image store as a whole: a new image version needs no reload of the server. */
  images: ExportedDirectory;
  /** The path of the shared directory. It is not among `directories` if nodes mount /shared from a file server. */
  shared: string | undefined;
  /** The grace period does not depend on the lease. */
  leaseSeconds: number;
};

export type ExportedDirectory = {
  path: string;
  access: "ro" | "rw";
  /**
   * Root of a node is root on the export. True for images: their files belong to many users and root must read them
   * all. False for /shared, so that no node can leave setuid-root files on the head.
   */
  trustRoot: boolean;
  /** Set for the file system around one root file (root-mounts.ts). */
  isRootFile?: true;
};

/** What mount(8) is given. */
export type Mount = { source: string; options: string };

/** The user and group that a squashed root becomes: `nobody` and `nogroup` of Debian. */
export const nobodyId = 65534;

/** The default NFS port. Any other port must be given in the mount options. */
const standardPort = 2049;

/** As much of the head's configuration as exports are made of. */
export type ExportConfig = Pick<
  Config,
  "address" | "imageStore" | "sharedDirectory" | "stateDirectory" | "ports"
> &
  Partial<Pick<Config, "exports" | "sharedSource" | "isMember" | "nfs">>;

/** Returns the exports for a configuration. Throws if a directory is unsafe to export or its path is invalid. */
export function exportsOf(config: ExportConfig): NfsExports {
  const errors = exportErrors(config);
  if (errors.length > 0) {
    throw new AppError("invalid", "the configured directories cannot be exported over NFS", { errors });
  }
  const images: ExportedDirectory = { path: withoutSlash(config.imageStore), access: "ro", trustRoot: true };
  const shared = config.sharedDirectory && withoutSlash(config.sharedDirectory);
  return {
    address: config.address,
    port: config.ports.nfs,
    directories: [
      images,
      ...(shared === undefined || config.sharedSource !== undefined
        ? []
        : [{ path: shared, access: "rw", trustRoot: false } as const]),
      ...(config.exports ?? [])
        .filter(({ source }) => source === undefined)
        .map(({ path, access, rootSquash }) => ({ path, access, trustRoot: !rootSquash })),
    ],
    images,
    shared,
    leaseSeconds: config.nfs?.leaseSeconds ?? maxNfsLeaseSeconds,
  };
}

/** Adds the mount points of root files, which come and go while the server runs. */
export function withRoots(exports: NfsExports, roots: readonly string[]): NfsExports {
  const added = roots.map((path): ExportedDirectory => ({
    path,
    access: "ro",
    trustRoot: true,
    isRootFile: true,
  }));
  return { ...exports, directories: [...exports.directories, ...added] };
}

/** Everything that keeps the configured directories from being exported; empty when all is well. */
export function exportErrors(
  config: Pick<ExportConfig, "imageStore" | "sharedDirectory" | "stateDirectory">,
): ValidationError[] {
  const errors: ValidationError[] = [];
  const { imageStore, sharedDirectory, stateDirectory } = config;
  const places = Object.entries({ imageStore, ...(sharedDirectory !== undefined && { sharedDirectory }) });
  for (const [place, directory] of places) {
    const message = pathError(directory);
    if (message !== undefined) errors.push({ path: [place], message });
  }
  if (sharedDirectory !== undefined && pathsOverlap(imageStore, sharedDirectory)) {
    errors.push({
      path: ["sharedDirectory"],
      message: `${sharedDirectory} and the image store ${imageStore} overlap, so nodes could write to images`,
    });
  }
  for (const [place, directory] of places) {
    if (isWithin(directory, stateDirectory)) {
      errors.push({
        path: [place],
        message: `${directory} contains the state directory ${stateDirectory}, so nodes could read the secrets in it`,
      });
    }
  }
  return errors;
}

/** How a node mounts an image version's root directory (`ImageVersion.root`). */
export function rootMount(exports: NfsExports, rootDirectory: string): Mount {
  if (!isWithin(exports.images.path, rootDirectory)) {
    throw new AppError("invalid", `${rootDirectory} is not in the image store ${exports.images.path}`);
  }
  return mountOf(exports, rootDirectory, "ro");
}

/** Returns how a node reaches a root file. */
export function rootFileMount(exports: NfsExports, file: string): Mount {
  return mountOf(exports, file, "ro");
}

/**
 * A node sees names that another machine has changed within a second, also without a job between them. The price is one request a second
 * for each directory in use.
 */
const directoryCache = "acdirmin=1,acdirmax=1";

/** How a node mounts /shared. Files of other nodes are data: no set-user-id programs, no devices. The options also apply to the other exports. */
export function sharedMount(exports: NfsExports): { source: string | undefined; options: string } {
  const { source, options } = mountOf(exports, exports.shared ?? "", `rw,nosuid,nodev,${directoryCache}`);
  return { source: exports.shared && source, options };
}

/**
 * These options shorten the time after which a waiting request checks its connection again, which is 60 s by default. They do
 * not make Linux give up a silent connection, because its TCP timers follow the lease (xs_tcp_set_connect_timeout in net/sunrpc/xprtsock.c).
 */
const timeoutOptions = "timeo=16,retrans=2";

// Every supported server has NFS 4.1, but older releases of Ganesha cannot serve 4.2 (ganesha-config.ts).
function mountOf(exports: NfsExports, path: string, options: string): Mount {
  const port = exports.port === standardPort ? "" : `,port=${exports.port}`;
  return {
    source: `${exports.address}:${path}`,
    options: `${options},vers=4.1${port},${timeoutOptions}`,
  };
}

/** The path goes onto kernel command lines, into Ganesha's configuration and into exportfs arguments unquoted. */
function pathError(path: string): string | undefined {
  if (!path.startsWith("/")) return `${path} is not an absolute path`;
  if (withoutSlash(path) === "") return "the head's root directory must not be exported";
  if (!/^[A-Za-z0-9/._+@-]+$/.test(path)) {
    return `${path} may contain only letters, digits and /._+@- because it is used on kernel command lines`;
  }
  if (/\/\/|\/\.{1,2}(?:\/|$)/.test(path)) return `${path} has an empty, "." or ".." component`;
  return undefined;
}

/** True when `path` is `directory` or below it. */
function isWithin(directory: string, path: string): boolean {
  return contains(withoutSlash(directory), withoutSlash(path));
}

function withoutSlash(path: string): string {
  return path.replace(/\/+$/, "");
}
