// The table of the head's files. Backups, restores and `uninstall --purge` are derived from it, and
// test/interop/move-head.test.ts fails if a running head creates a file that it does not list.
import { dirname, join, relative, resolve } from "node:path";
import { accountingDirectory, slurmSiteFiles } from "../model/slurm-files.ts";

/**
 * - `needed`: another head needs the file to take over.
 * - `local`: the file belongs to this machine, and another head can or must do without it.
 * - `generated`: the head creates the file again.
 */
export type FileRole = "needed" | "local" | "generated";

export type StateFile = {
  /** The subdirectory of the state directory, or an empty string. */
  directory: string;
  /** Matches names in `directory`. The entry also covers everything below a name. */
  name: RegExp;
  role: FileRole;
  /** Set if a backup does not copy a needed file. The text describes the file to the administrator. */
  omitted?: string;
  /** Set for the files that a backup takes from a database, through SQLite or as a dump. */
  isDatabase?: true;
  /** Set if other programs use the name too, so that it does not prove that the directory is Provision's. */
  isCommonName?: true;
};

const nfsClientState = "the state of NFS clients; reboot the nodes after a move";

/** The files in the state directory. The first entry that matches applies. */
export const stateFiles: readonly StateFile[] = [
  { directory: "", name: /^provision\.db(?:[.-].*)?$/, role: "needed", isDatabase: true },
  { directory: "", name: /^leases\.log$/, role: "needed", omitted: "DHCP leases, which clients renew" },
  { directory: "", name: /^(?:accounts\.json|head-name)$/, role: "needed" },
  { directory: "", name: /^token-[0-9a-f]{64}\.(?:removed|expired)$/, role: "needed" },
  { directory: "", name: /^(?:leases\.log|accounts\.json)[.-].*$/, role: "local" },
  { directory: "", name: /^rack-check\.json(?:\.new)?$/, role: "local" },
  { directory: "", name: /^snapshot-[0-9a-f]{16}\.db(?:[.-].*)?$/, role: "local" },
  { directory: "", name: /^(?:replaced|restored)-\d{4}-\d\d-\d\dT.*-\w{6}$/, role: "local" },
  { directory: "", name: /^(?:\.restore-\d+-\w{6}|\.provision-[0-9a-f]{16})$/, role: "local" },

  { directory: "backups", name: /^provision-\d{4}-.*\.db(?:[.-].*)?$/, role: "local" },
  { directory: "backups", name: /^slurm-\d{4}-\d\d-\d\d-\w{6}$/, role: "local" },
  { directory: "backups", name: /^[0-9a-f]{16}\.(?:unfinished.*|tmp)$/, role: "local" },

  // A restored backup must be a single head, so it gets neither the membership nor etcd's data.
  {
    directory: "heads",
    name: /^(?:membership\.json|(?:authority|member)\.(?:crt|key)|data\.key)$/,
    role: "local",
  },
  { directory: "heads", name: /^(?:etcd-[0-9a-f]+|mirror\.json|\.provision-[0-9a-f]{16})$/, role: "local" },

  { directory: "bmc-certificates", name: /\.sha256$/, role: "needed" },
  // A restore cancels the orders that these files belong to.
  {
    directory: "boot-once",
    name: /^(?:[0-9a-f]{64}(?:\.part)?|[0-9a-f]{32}\.answer|\.provision-[0-9a-f]{16})$/,
    role: "local",
  },
  { directory: "consoles", name: /\.log(?:\.1)?$/, role: "local" },
  { directory: "logs", name: /^\d+-[0-9a-f]{32}\.jsonl(?:\.1)?(?:\.new)?$/, role: "local" },

  { directory: "nfs", name: /^(?:handle-key|roots-were-portable)$/, role: "needed" },
  // The existence of this file records that Ganesha issued the running nodes' file handles.
  { directory: "nfs", name: /^ganesha\.conf$/, role: "needed", omitted: nfsClientState },
  { directory: "nfs", name: /^recovery$/, role: "needed", omitted: nfsClientState, isCommonName: true },
  {
    directory: "nfs",
    name: /^(?:(?:child|nfsdcld)\.json|ganesha\.pid|kernel-threads-are-ours|kernel-exports-were-kept)$/,
    role: "local",
  },
  { directory: "nfs", name: /^(?:ganesha|mountd|nfsdcld)\.log(?:\.1)?$/, role: "local" },
  { directory: "nfs", name: /^sign-handles-.*$/, role: "generated" },

  // These are the last good services and their certificates, which HAProxy keeps if the site's files are invalid.
  { directory: "frontend", name: /^(?:listeners\.json|[0-9a-f]{32}\.pem)$/, role: "needed" },
  { directory: "frontend", name: /^haproxy\.cfg(?:\.new)?$/, role: "generated" },
  { directory: "frontend", name: /^(?:haproxy\.(?:pid|log(?:\.1)?)|child\.json)$/, role: "local" },
  {
    directory: "frontend",
    name: /^(?:(?:master|admin)\.sock|empty|handover)$/,
    role: "local",
    isCommonName: true,
  },

  { directory: "slurm", name: /^(?:last-good\.json|site\.conf|queue-id)$/, role: "needed" },
  // The controller changes these files at any time, and an old queue would run finished jobs again.
  { directory: "slurm", name: /^queue$/, role: "needed", omitted: "Slurm's queue" },
  { directory: "slurm", name: /^(?:etc|slurmdbd|candidate\.conf)$/, role: "generated" },
  { directory: accountingDirectory, name: /^(?:database|dumps)$/, role: "needed", isDatabase: true },
  { directory: accountingDirectory, name: /^database-id$/, role: "needed" },

  { directory: "native", name: /^(?:mexec-.*[0-9a-f]{16}|head\.mjs|migration\.mjs)$/, role: "generated" },
  { directory: "native", name: /^.*$/, role: "generated", isCommonName: true },
  { directory: "initrds", name: /^\d+\.img$/, role: "generated" },
  { directory: "loaders", name: /^grub-first\.cfg$/, role: "generated" },
  { directory: "loaders", name: /\.efi$/, role: "generated", isCommonName: true },
];

/** The files beside the API's socket. All are generated at each start. */
export const runtimeFiles = { sockets: ["agent.sock"], links: ["native"], directories: ["slurm"] } as const;

/**
 * Returns the link through which the job commands find this head's programs. The socket can be beside the configuration file, but
 * the link is never copied with that directory, because each head generates its own programs.
 */
export function programsLink({ socket }: Pick<HeadPaths, "socket">): string {
  return resolve(dirname(socket), runtimeFiles.links[0]);
}

/** The names beside the configuration file that the head reads. All are needed. */
export const siteFileNames: readonly string[] = [
  "slurm.conf",
  "slurm.d",
  "slurmctld.d",
  "slurmdbd.conf",
  ...slurmSiteFiles,
  "power",
  "images.d",
];

/** The keys of the configuration that locate files. */
export type HeadPaths = {
  file: string;
  stateDirectory: string;
  socket: string;
  imageStore: string;
  sharedDirectory: string;
  loaderDirectory: string;
  raspberryPiDirectory?: string;
  templates?: string;
  exports: readonly { path: string }[];
  api: { tls?: { certificate: string; key: string } };
  accounts: { enabled: boolean };
  switches?: Readonly<Record<string, { credentials: string }>>;
};

/** Something that the head needs and a backup does not contain. */
export type Omission = { path: string; reason: string };

/** The locations outside the state directory that a backup copies. All are needed. */
export type SitePlaces = { configDirectory: string; templates: string | undefined; tlsFiles: string[] };

export function sitePlaces(
  { file, templates, api, switches = {} }: HeadPaths,
  services: readonly { certificate?: string; key?: string }[],
): SitePlaces {
  const pairs = [api.tls ?? {}, ...services];
  const tlsFiles = pairs.flatMap(({ certificate, key }: (typeof services)[number]) => [certificate, key]);
  // The secrets of switches are stored like TLS keys: as single files, under their own paths.
  tlsFiles.push(...Object.values(switches).map(({ credentials }) => credentials));
  return {
    configDirectory: dirname(file),
    templates,
    tlsFiles: [...new Set(tlsFiles.filter((path) => path !== undefined))],
  };
}

/** Returns the needed directories that are too large for a backup. */
export function bulkDirectories(paths: HeadPaths): Omission[] {
  const { imageStore, sharedDirectory, exports, loaderDirectory, raspberryPiDirectory } = paths;
  return [
    { path: imageStore, reason: "the images" },
    { path: sharedDirectory, reason: "the shared directory" },
    ...exports.map(({ path }) => ({ path, reason: "an exported directory" })),
    // The package ipxe installs the default directory.
    ...(loaderDirectory === "/usr/lib/ipxe" ? [] : [{ path: loaderDirectory, reason: "the loaders" }]),
    ...(raspberryPiDirectory === undefined
      ? []
      : [{ path: raspberryPiDirectory, reason: "the boot files of Raspberry Pis" }]),
  ];
}

/** Returns what the head needs from its operating system. */
export function systemFiles({ accounts }: HeadPaths): Omission[] {
  const reason = "the head's users and groups, or its connection to a directory service";
  return accounts.enabled ? [{ path: "/etc/passwd", reason }] : [];
}

/** Returns the entry that covers a path, or undefined if the table does not list it. */
export function stateFileAt(stateDirectory: string, path: string): StateFile | undefined {
  const [first = "", second] = relative(stateDirectory, path).split("/");
  return stateFiles.find(({ directory, name }) =>
    directory === "" ? name.test(first) : directory === first && second !== undefined && name.test(second),
  );
}

/** Returns true if a backup holds a copy of the entry's files. */
export function isCopied({ role, omitted, isDatabase }: StateFile): boolean {
  return role === "needed" && omitted === undefined && isDatabase !== true;
}

/** Returns the paths that belong to an entry. `list` returns the names in a directory. */
export function pathsOf(
  entry: StateFile,
  stateDirectory: string,
  list: (directory: string) => readonly string[],
): string[] {
  const directory = join(stateDirectory, entry.directory);
  return list(directory)
    .map((name) => join(directory, name))
    .filter((path) => stateFileAt(stateDirectory, path) === entry);
}
