import { createHash } from "node:crypto";
import { copyFileSync, existsSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { sourceOfTree, trees } from "../bench/source-trees.ts";
import { cacheDirectory } from "../bench/workplace.ts";

const cache = cacheDirectory(process.env);

/** With these variables, the image contains neither the time nor the name of the machine. */
export const linuxEnvironment = { PATH: "/usr/bin:/bin", ...trees.linux.environment };

export const linuxImage = "arch/x86/boot/bzImage";

const make = (cwd: string, ...argv: string[]) =>
  execa("make", ["-s", ...argv], { cwd, env: linuxEnvironment, extendEnv: false });

/** Copies Debian's Linux source into a directory, and returns a new build directory with `tinyconfig`. */
export async function configureTinyLinux(directory: string, name: string): Promise<string> {
  const cached = await sourceOfTree(trees.linux, cache, console.log);
  const source = join(directory, "linux");
  const method = statSync(cached).dev === statSync(directory).dev ? "--link" : "--reflink=auto";
  if (!existsSync(source)) await execa("cp", ["-a", method, cached, source]);
  await make(source, `O=${name}`, "tinyconfig");
  return join(source, name);
}

/** Returns the path of the image that plain make builds. It is cached for each source and toolchain, because the build takes minutes. */
export async function imageOfMake(directory: string): Promise<string> {
  const cwd = await sourceOfTree(trees.linux, cache, console.log);
  const { stdout } = await execa("sh", ["-ec", "gcc --version; ld --version; xz -V; cat Makefile"], { cwd });
  const inputs = JSON.stringify([stdout, linuxEnvironment]);
  const image = join(cache, `tiny-linux-${createHash("sha256").update(inputs).digest("hex").slice(0, 16)}`);
  if (existsSync(image)) return image;
  const build = await configureTinyLinux(directory, "by-make");
  await make(build, "-j2", ...trees.linux.arguments);
  copyFileSync(join(build, linuxImage), `${image}.new`);
  renameSync(`${image}.new`, image);
  return image;
}
