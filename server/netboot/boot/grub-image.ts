import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stateArea } from "../../state/store/head-areas.ts";
import { claim } from "../../base/os/ownership.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { grub, grubModuleDirectory } from "../../state/model/arch.ts";
import { execa } from "../../base/os/execa.ts";
import { replaceWithAsync } from "../../base/os/files.ts";

/** The images that grub-mkimage can build from Debian's GRUB modules. */
const images = [
  { format: "x86_64-efi", file: grub.x64Http },
  { format: "arm64-efi", file: grub.arm64Http },
] as const;

/** The modules needed to fetch by HTTP or TFTP, run our scripts, and boot Linux or a local disk. GRUB adds their dependencies. */
const modules = (
  "all_video boot configfile echo efinet halt http linux minicmd net normal reboot serial sleep terminal test " +
  "tftp true chain fat part_gpt part_msdos search smbios"
).split(" ");

/**
 * The commands built into the GRUB image. They try to load `grub.cfg` from the directory that GRUB came from, then from `/grub` on the
 * server. After a minute without success, they reboot. The lines are repeated because these commands cannot contain a loop.
 */
const firstCommands = `${"source $cmdpath/grub.cfg\nsource (http,$net_default_server)/grub/grub.cfg\nsleep 5\n".repeat(12)}reboot\n`;

/**
 * Builds GRUB images with HTTP support for UEFI HTTP Boot. Debian 12's prebuilt image lacks it and would stop at its
 * prompt. If GRUB is not installed on the head, nothing is built, and requests for the image report it as missing.
 */
export async function makeGrubImages(directory: string, log: Log): Promise<void> {
  claim(stateArea(directory, "loaders"), 0o755);
  const commands = join(directory, "grub-first.cfg");
  writeFileSync(commands, firstCommands);
  for (const { format, file } of images) {
    const target = join(directory, file);
    const place = grubModuleDirectory(format);
    if (!existsSync(join(place, "http.mod"))) {
      rmSync(target, { force: true });
      continue;
    }
    const flags = ["-O", format, "-d", place, "-p", "/grub", "-c", commands];
    try {
      await replaceWithAsync(target, (draft) =>
        execa("grub-mkimage", [...flags, "-o", draft, ...modules], { stdin: "ignore", timeout: 30_000 }),
      );
    } catch (error) {
      log.warn({ error: messageOf(error) }, `cannot build ${file}; GRUB is unavailable for UEFI HTTP Boot`);
    }
  }
}
