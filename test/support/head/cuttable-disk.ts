import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";

/** This is EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. */
const shutDown =
  'open my $d, "<", shift or die $!; my $flags = pack "L", 2; ioctl $d, 0x8004587D, $flags or die $!';

/** Mounts an empty ext4 file system that commits only when a program asks for it. Needs root. */
export async function mountCuttableDisk(size: string) {
  const place = mkdtempSync("/var/tmp/provision-disk-");
  const directory = join(place, "mounted");
  let image = join(place, "image");
  const mount = () => execa("mount", ["-o", "loop,commit=3600", image, directory]);
  const unmount = () => execa("umount", ["--lazy", directory]);
  mkdirSync(directory);
  await execa("mkfs.ext4", ["-q", image, size]);
  await mount();
  return {
    directory,
    /** Loses all that has not been flushed, as a power cut does. Every later access fails until `recover`. */
    cut: () => execa("perl", ["-e", shutDown, directory]),
    /** Mounts a copy, because a process that is still exiting can keep the old file system alive. */
    async recover(): Promise<void> {
      await unmount();
      await execa("cp", ["--sparse=always", image, (image += "+")]);
      await mount();
    },
    async remove(): Promise<void> {
      await unmount();
      rmSync(place, { recursive: true });
    },
  };
}
