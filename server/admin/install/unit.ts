import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import { mountedRoots } from "../../netboot/nfs/root-mounts.ts";
import { execa } from "../../base/os/execa.ts";
import { readState, removeFile, writeState } from "./files.ts";
import { localUnit, packagedUnit, portUnitName, unitName } from "./head-layout.ts";
import type { Session } from "./session.ts";

/** The link that `systemctl enable` creates. */
const enableLink = `${dirname(localUnit)}/multi-user.target.wants/${unitName}`;

/** Returns true if the session changes a system on which systemd is running. */
function hasSystemd({ root }: Session): boolean {
  return root.isThisMachine && existsSync("/run/systemd/system");
}

export async function isUnitActive(session: Session): Promise<boolean> {
  if (!hasSystemd(session)) return false;
  const { stdout } = await execa("systemctl", ["is-active", unitName], { reject: false });
  return ["active", "activating", "deactivating"].includes(stdout);
}

/** Enables the service and starts it afresh. Returns false if systemd is not running or does not know the service. */
export async function enableAndRestartUnit(): Promise<boolean> {
  if (!existsSync("/run/systemd/system") || ![localUnit, packagedUnit].some((file) => existsSync(file)))
    return false;
  await systemctl("enable", unitName);
  await systemctl("restart", unitName);
  return true;
}

/** Stops the head, and removes the NFS server and the mounts that it has left for its nodes. */
export async function stopUnit(session: Session): Promise<void> {
  if (await isUnitActive(session)) {
    if (!session.dryRun) await systemctl("stop", unitName);
    session.report({ action: "stop", type: "service", name: unitName });
  }
  if (!hasSystemd(session) || session.dryRun) return;
  // These fail if there is nothing to do.
  await execa("systemctl", ["stop", portUnitName], { reject: false });
  for (const verb of ["kill", "reset-failed"]) await execa("systemctl", [verb, unitName], { reject: false });
  for (const mountPoint of mountedRoots()) await execa("umount", ["--lazy", mountPoint], { reject: false });
}

export function disableUnit(session: Session): void {
  const { root } = session;
  if (root.lstat(enableLink)?.isSymbolicLink() !== true) return;
  if (!session.dryRun) removeFile(root.locate(enableLink));
  session.removed.add(root.locate(enableLink));
  session.report({ action: "remove", type: "link", name: enableLink });
}

/** Keeps the unit enabled when the Debian package's unit has taken the place of the local one. */
export function enablePackagedUnit(session: Session): void {
  const { root } = session;
  const link = readState(root.locate(enableLink));
  if (typeof link !== "object" || link.type !== "link" || link.target !== localUnit) return;
  if (root.exists(localUnit) && !session.removed.has(root.locate(localUnit))) return;
  if (!session.dryRun) writeState(root.locate(enableLink), { type: "link", target: packagedUnit });
  session.report({ action: "update", type: "link", name: enableLink, target: packagedUnit });
}

export async function reloadUnits(session: Session): Promise<void> {
  if (hasSystemd(session) && !session.dryRun) await systemctl("daemon-reload");
}

/** Applies the configured kernel settings below `prefixes`. A container may refuse, which is not an error. */
export async function applySysctls(session: Session, prefixes: readonly string[]): Promise<void> {
  if (!hasSystemd(session) || session.dryRun) return;
  const args = prefixes.map((prefix) => `--prefix=${prefix}`);
  await execa("/usr/lib/systemd/systemd-sysctl", args, { reject: false });
}

async function systemctl(...args: string[]): Promise<void> {
  const result = await execa("systemctl", args, { reject: false });
  if (!result.failed) return;
  throw new AppError(
    "environment",
    `systemctl ${args.join(" ")} failed: ${result.stderr || result.shortMessage}`,
  );
}
