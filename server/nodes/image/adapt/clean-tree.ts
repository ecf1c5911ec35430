import type { Tree } from "../foreign-tree.ts";

/** Removes the caches, temporary files and root password of a new root file system. machine-files.ts has the keys and identities. */
export function cleanTree(tree: Tree): void {
  const removeMatching = (directory: string, pattern: RegExp): void => {
    for (const name of tree.list(directory)) if (pattern.test(name)) tree.remove(`${directory}/${name}`);
  };
  removeMatching("/etc", /-$/);
  removeMatching("/var/lib/dpkg", /-old$/);
  removeMatching("/var/cache/debconf", /-old$/);
  for (const place of removed) tree.remove(place);
  // Any of these may be a link to a directory whose contents must stay.
  for (const directory of ["/run", "/tmp", "/var/tmp"])
    if (tree.linkTarget(directory) === undefined) removeMatching(directory, /^/);
  // Without this file, systemd would treat each boot as the first, and enable every service by its preset.
  tree.write("/etc/machine-id", "", 0o444);
  tree.edit("/etc/shadow", (text) => text.replace(/^root:[^:]*:/m, "root:*:"));
}

/** Removes the logs and the machine ID that a build or a shell has written. */
export function resetState(tree: Tree): void {
  // Many services fail to start without their log directory.
  if (tree.linkTarget("/var/log") === undefined)
    for (const file of tree.filesBelow("/var/log")) tree.remove(file);
  if (!tree.has("/etc/machine-id")) return;
  tree.write("/etc/machine-id", "", 0o444);
  // These mark /etc and /var as up to date (ConditionNeedsUpdate= in systemd.unit(5)).
  for (const directory of ["/etc", "/var"]) tree.write(`${directory}/.updated`, "");
}

const removed = [
  "/etc/resolv.conf",
  "/etc/hostname",
  "/etc/nologin",
  "/var/lib/apt/lists",
  "/var/cache/apt",
  "/var/log/journal",
  // With these files, systemd would behave as in a container, or relabel all files.
  "/.dockerenv",
  "/.autorelabel",
];

/** Removes the unused account of Ubuntu's container images, which has the UID of a site's first user. Returns true if it was there. */
export function removeContainerUser(tree: Tree): boolean {
  const isUnused =
    /^ubuntu:x:1000:1000:/m.test(tree.text("/etc/passwd")) &&
    /^ubuntu:[!*]*:/m.test(tree.text("/etc/shadow")) &&
    !tree.has("/home/ubuntu/.ssh");
  if (!isUnused) return false;
  const withoutEntry = (text: string): string => text.replace(/^ubuntu:.*\n?/m, "");
  const withoutMember = (text: string): string =>
    text.replaceAll(/[^:\n]+$/gm, (members) =>
      members
        .split(",")
        .filter((name) => name !== "ubuntu")
        .join(),
    );
  for (const name of ["passwd", "shadow", "subuid", "subgid"]) tree.edit(`/etc/${name}`, withoutEntry);
  for (const name of ["group", "gshadow"])
    tree.edit(`/etc/${name}`, (text) => withoutMember(withoutEntry(text)));
  tree.remove("/home/ubuntu");
  return true;
}
