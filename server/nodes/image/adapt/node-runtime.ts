import { lstatSync, readFileSync } from "node:fs";
import path from "node:path";
import { commonImageFiles } from "../../../paths.ts";
import { systemdInit } from "../definition.ts";
import { cleanTree } from "./clean-tree.ts";
import { pathsText, type Tree } from "../foreign-tree.ts";
import { driverListPlace } from "../initrd/initrd.ts";
import { systemdOf } from "./tree-check.ts";
import { entriesBelow } from "../walk.ts";

/** Installs the files that every node with systemd needs, and adds `drivers` to those of its initrd. Returns sentences that name what is lost. */
export function installNodeFiles(tree: Tree, drivers: readonly string[]): string[] {
  const files = path.join(commonImageFiles, "rootfs");
  const replaced: string[] = [];
  for (const { name } of entriesBelow(files).filter(({ directory }) => !directory)) {
    const source = path.join(files, name);
    if (tree.read(`/${name}`)?.equals(readFileSync(source)) === false) replaced.push(`/${name}`);
    // The checkout's umask must not decide the modes.
    tree.copy(source, `/${name}`, (lstatSync(source).mode & 0o100) === 0 ? 0o644 : 0o755);
  }
  const scripts = path.join(commonImageFiles, "dracut/96provision");
  tree.copy(path.join(scripts, "provision-report.sh"), "/usr/lib/provision/report", 0o755);
  tree.copy(path.join(scripts, "provision-head.sh"), "/usr/lib/provision-head.sh", 0o644);
  // Enterprise Linux reads this file instead of /etc/mdadm/mdadm.conf.
  if (tree.has("/etc/mdadm.conf") && tree.linkTarget("/etc/mdadm.conf") !== "mdadm/mdadm.conf") {
    replaced.push("/etc/mdadm.conf");
    tree.link("/etc/mdadm.conf", "mdadm/mdadm.conf");
  }

  for (const directory of ["/dev", "/proc", "/run", "/sys", "/shared", "/etc/provision"])
    tree.makeDirectory(directory);
  tree.makeDirectory("/tmp", 0o1777);
  tree.makeDirectory("/root", 0o700);
  tree.makeDirectory("/root/.ssh", 0o700);
  const systemd = systemdOf(tree);
  // The initrd hands its state and the network files in /run only to a systemd at the first of these paths.
  for (const init of [systemdInit, "/sbin/init"])
    if (systemd !== undefined && !tree.has(init)) tree.link(init, systemd);
  if (!tree.has("/etc/passwd")) tree.write("/etc/passwd", "root:*:0:0:root:/root:/bin/sh\n");
  if (!tree.has("/etc/group")) tree.write("/etc/group", "root:x:0:\n");

  const listed = new Set([...tree.text(driverListPlace).split("\n").filter(Boolean), ...drivers]);
  tree.write(driverListPlace, [...listed].map((driver) => `${driver}\n`).join(""));
  return [
    ...(replaced.length === 0 ? [] : [`replaced with Provision's files: ${pathsText(replaced)}`]),
    ...cleanTree(tree),
  ];
}
