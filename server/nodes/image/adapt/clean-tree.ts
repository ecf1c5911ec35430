import { pathsText, type Tree } from "../foreign-tree.ts";

/**
 * Removes the caches, logs, temporary files and passwords of a new root file system, and returns a sentence for the passwords.
 * machine-files.ts has the keys and identities.
 */
export function cleanTree(tree: Tree): string[] {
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
  for (const file of logsOf(tree)) tree.remove(file);
  const locked = lockPasswords(tree);
  const reason = "because every machine on the node network can read an image";
  if (locked.length === 0) return [];
  return locked.join() === "root"
    ? [`root's password is locked, ${reason}`]
    : [`the passwords of ${pathsText(locked)} are locked, ${reason}`];
}

/** Replaces the password of each user and group, and returns the names of those that had one. */
function lockPasswords(tree: Tree): string[] {
  const names = new Set<string>();
  for (const file of ["shadow", "gshadow", "passwd", "group"])
    tree.edit(`/etc/${file}`, (text) =>
      text.replaceAll(/^([^:\n+-][^:\n]*):([^:\n]*):/gm, (entry, name: string, password: string) => {
        const hasHash = !/^[!*]*(?:x|[A-Z]+[!*])?$/.test(password);
        if (hasHash) names.add(name);
        // Without PAM, sshd refuses even the keys of an account whose password starts with "!". That must not lock root out.
        if (file === "shadow" && name === "root") return "root:*:";
        // An empty password of a user lets anyone log in.
        const isOpen = password === "" && (file === "shadow" || file === "passwd");
        return hasHash || isOpen ? `${name}:${password.startsWith("!") ? "!" : ""}*:` : entry;
      }),
    );
  return [...names];
}

/** The directories are left out, because many services fail to start without theirs. */
function logsOf(tree: Tree): string[] {
  return tree.linkTarget("/var/log") === undefined ? tree.filesBelow("/var/log") : [];
}

/** Package managers and account tools write these in every build. */
const buildLog =
  /^\/var\/log\/(?:apt\/|(?:dpkg|alternatives|fontconfig|dnf[\w.]*|hawkey|yum)\.log|(?:last|fail|tally)log$)/;

/** Removes the logs and the machine ID that a build or a shell has written. Returns a sentence for those that may have been intended. */
export function resetState(tree: Tree): string[] {
  // A package or a script creates an empty log for a service that may not create it.
  const logs = logsOf(tree).filter((file) => buildLog.test(file) || (tree.size(file) ?? 0) > 0);
  const written = logs.filter((file) => tree.linkTarget(file) === undefined);
  for (const file of written) tree.remove(file);
  const named = written.filter((file) => !buildLog.test(file));
  if (tree.has("/etc/machine-id")) {
    if (tree.size("/etc/machine-id") !== 0) named.push("/etc/machine-id");
    tree.write("/etc/machine-id", "", 0o444);
    // These mark /etc and /var as up to date (ConditionNeedsUpdate= in systemd.unit(5)), so they need the present time.
    for (const place of ["/etc/.updated", "/var/.updated"]) {
      tree.remove(place);
      tree.write(place, "");
    }
  }
  return named.length === 0 ? [] : [`removed the contents that each node writes itself: ${pathsText(named)}`];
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
