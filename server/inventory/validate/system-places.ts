/** Directories that belong to the system or to Provision, with all that is in them. */
const trees: Readonly<Record<string, string>> = {
  "/proc": "it is the kernel's",
  "/sys": "it is the kernel's",
  "/dev": "it is the kernel's",
  "/run": "it is made anew at every boot",
  "/var/run": "it is /run",
  "/var/lock": "it is in /run",
  "/boot": "the image has its kernel there",
  "/etc": "the image has its settings there",
  "/bin": "the image has its programs there",
  "/sbin": "the image has its programs there",
  "/lib": "the image has its programs there",
  "/lib32": "the image has its programs there",
  "/lib64": "the image has its programs there",
  "/libx32": "the image has its programs there",
  "/usr/bin": "the image has its programs there",
  "/usr/sbin": "the image has its programs there",
  "/usr/lib": "the image has its programs there",
  "/usr/local/bin": "the image has its programs there",
  "/provision": "it is Provision's own",
  "/shared": "it is the cluster's common directory",
};

/** Directories that hold what the system needs; further down is room for others. */
const exact: Readonly<Record<string, string>> = {
  "/": "it is the root itself",
  "/usr": "the image has its programs there",
  "/usr/local": "the image has its programs there",
  "/usr/share": "the image has its programs' data there",
  "/var": "the system keeps its state there",
  "/var/lib": "the system keeps its state there",
  "/var/log": "the system is writing there when it is mounted",
  "/root": "the administrator's keys are there",
};

/** Files that the head makes for each node and boots it by. */
const ownFiles: readonly RegExp[] = [
  /^\/etc\/provision(?:\/|$)/,
  /^\/provision(?:\/|$)/,
  /^\/usr\/lib\/provision(?:\/|$)/,
  /^\/etc\/machine-id$/,
  /^\/etc\/hostname$/,
  /^\/etc\/fstab$/,
  /^\/etc\/ssh\/ssh_host_/,
];

/** Why nothing may be mounted at a path; undefined where it may. */
export function systemPlace(path: string): string | undefined {
  if (Object.hasOwn(exact, path)) return exact[path];
  const tree = Object.keys(trees).find((top) => path === top || path.startsWith(`${top}/`));
  return tree === undefined ? undefined : trees[tree];
}

/** Why an administrator's file may not be at a path; undefined where it may. */
export function reservedFile(path: string): string | undefined {
  if (/^\/(?:proc|sys|dev)(?:\/|$)/.test(path)) return "it is the kernel's";
  return ownFiles.some((own) => own.test(path)) ? "Provision makes it for each node" : undefined;
}
