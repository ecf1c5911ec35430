import { existsSync, realpathSync, statSync } from "node:fs";
import path from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import {
  architectureNames,
  hostArchitecture,
  type ImageArchitecture,
} from "../../state/model/image-architecture.ts";
import { execa } from "../../base/os/execa.ts";
import { emulationScript } from "../../paths.ts";
import { findProgram } from "../../base/os/processes.ts";
import { programArchitecture } from "./node-binary.ts";

// Runs the programs of an image for another architecture than the head's, with QEMU and binfmt_misc.

/** Returns the binfmt.d(5) file that QEMU's package installs. Fedora's has the suffix. */
function handlerFile(architecture: ImageArchitecture): string {
  const stem = `/usr/lib/binfmt.d/qemu-${architectureNames[architecture].machine}`;
  return existsSync(`${stem}-static.conf`) ? `${stem}-static.conf` : `${stem}.conf`;
}

/** Returns the arguments to put before a command that starts programs of this architecture. The command keeps the process ID. */
export function emulationPrefix(architecture: ImageArchitecture = hostArchitecture): string[] {
  return architecture === hostArchitecture
    ? []
    : ["perl", emulationScript, architecture, handlerFile(architecture)];
}

/** Returns the architecture of the basic programs in a root file system, or undefined if it has none of them. */
export function architectureOfTree(root: string): ImageArchitecture | undefined {
  for (const name of ["usr/bin/env", "usr/bin/bash", "usr/bin/busybox", "bin/busybox", "bin/sh"]) {
    const file = path.join(root, name);
    // An absolute link in the tree leads to a program of this machine.
    if (!existsSync(file) || !realpathSync(file).startsWith(`${realpathSync(root)}/`)) continue;
    const found = statSync(file).isFile() ? programArchitecture(file) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns the Debian packages that this machine lacks to run programs of an architecture. */
export async function missingEmulationPackages(
  architecture: ImageArchitecture,
  searchPath: string,
): Promise<string[]> {
  if (architecture === hostArchitecture) return [];
  const tester = findProgram("arch-test", searchPath);
  // A container can use a handler that its host has registered.
  const hasQemu =
    existsSync(handlerFile(architecture)) ||
    (tester !== undefined && !(await execa(tester, [architecture], { reject: false })).failed);
  return [...(tester === undefined ? ["arch-test"] : []), ...(hasQemu ? [] : ["qemu-user-static"])];
}

/** @throws AppError "environment" if a program of this architecture cannot be started in the namespaces of a build */
export async function checkEmulation(architecture: ImageArchitecture, searchPath: string): Promise<void> {
  const [file, ...args] = [
    ...emulationPrefix(architecture),
    "unshare",
    "--mount-proc",
    "--pid",
    "--fork",
    "true",
  ];
  const result = await execa(file, args, { reject: false, stdin: "ignore", env: { PATH: searchPath } });
  if (!result.failed) return;
  if (result.stderr.startsWith("chroot: Operation not permitted"))
    throw new AppError("forbidden", `running ${architecture} programs for an image requires root`, {
      hint: "run the command with sudo",
    });
  const binfmt = "/proc/sys/fs/binfmt_misc";
  const register = existsSync("/run/systemd/system")
    ? "systemctl restart systemd-binfmt"
    : `mount -t binfmt_misc binfmt_misc ${binfmt}; cat ${handlerFile(architecture)} >${binfmt}/register`;
  const reason = result.stderr.split("\n")[0] || result.shortMessage;
  throw new AppError(
    "environment",
    `cannot run ${architecture} programs: binfmt_misc has no handler for them, and a private one cannot be registered (${reason})`,
    { hint: `as root, with the package qemu-user-static installed: ${register}` },
  );
}
