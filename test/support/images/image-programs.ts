import { existsSync } from "node:fs";
import { join } from "node:path";
import { imageStore } from "../lab/boot-lab.ts";

export const debianImage = join(imageStore, "debian-13/current");

/** Returns the command line that runs a program of the Debian image, with the image's libraries, on this machine's files. */
export function imageProgram(name: string): string[] {
  const root = join(debianImage, "rootfs");
  const libraries = join(root, "usr/lib/x86_64-linux-gnu");
  const program = [`usr/sbin/${name}`, `usr/bin/${name}`].map((file) => join(root, file)).find(existsSync);
  return [join(libraries, "ld-linux-x86-64.so.2"), "--library-path", libraries, program ?? name];
}
