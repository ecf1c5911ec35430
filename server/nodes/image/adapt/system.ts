import type { ImageSystem } from "../../../state/model/image-system.ts";
import { distributionOf } from "../distribution.ts";
import type { Tree } from "../foreign-tree.ts";
import { isEnabled, unitFile } from "./units.ts";

// Finds out which programs an image has, and connects them to the files of the node overlay. It runs for every version, because
// a derived image may have installed or replaced any of them.

/** Returns what the head needs to know to render a node's files for this tree. */
export function systemOf(tree: Tree): ImageSystem {
  const has = (unit: string): boolean => unitFile(tree, unit) !== undefined;
  const renderers = [
    ["networkmanager", isEnabled(tree, "NetworkManager.service")],
    ["networkd", has("systemd-networkd.service")],
    ["ifupdown", has("networking.service")],
  ] as const;
  const timeServices = [
    ["chrony", isEnabled(tree, "chronyd.service") || isEnabled(tree, "chrony.service")],
    ["timesyncd", isEnabled(tree, "systemd-timesyncd.service")],
  ] as const;
  return {
    networkRenderer: renderers.find(([, isPresent]) => isPresent)?.[0] ?? "none",
    timeService: timeServices.find(([, isPresent]) => isPresent)?.[0] ?? "none",
    ssh: has("sshd.service") || has("ssh.service"),
    selinux: tree.has("/etc/selinux/config") || distributionOf(tree).family === "rpm",
  };
}

/** Makes the tree's SSH and chrony read the directories that the overlay writes to. Returns the files that have lacked a line for that. */
export function connectOverlay(tree: Tree): string[] {
  const lacking: string[] = [];
  const ensure = (file: string, line: string, add: (text: string) => string): void => {
    if (tree.file(file) === undefined || hasLine(tree.text(file), line)) return;
    tree.edit(file, add);
    lacking.push(file);
  };
  // The first value of an option counts, and Enterprise Linux 8 has no such line.
  for (const name of ["sshd_config", "ssh_config"]) {
    const line = `Include /etc/ssh/${name}.d/*.conf`;
    ensure(`/etc/ssh/${name}`, line, (text) => `${line}\n${text}`);
  }
  // AppArmor lets chronyd read only below /etc/chrony.
  for (const file of ["/etc/chrony.conf", "/etc/chrony/chrony.conf"]) {
    if (!tree.has(file)) continue;
    // chronyd exits if the directory is missing, and the overlay has it only if the head names an NTP server.
    tree.makeDirectory("/etc/chrony/provision.d");
    const line = "include /etc/chrony/provision.d/*.conf";
    ensure(file, line, (text) => `${text}\n${line}\n`);
  }
  // Enterprise Linux 8 and 9 let this program read host keys through a group. The overlay's key is readable only by root.
  tree.setMode("/usr/libexec/openssh/ssh-keysign", 0o4555);
  return lacking;
}

function hasLine(text: string, line: string): boolean {
  return text.split("\n").some((each) => each.trim().replaceAll(/\s+/g, " ") === line);
}
