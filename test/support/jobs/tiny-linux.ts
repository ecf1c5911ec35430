import { createHash } from "node:crypto";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { sourceOfTree, trees } from "../../bench/source-trees.ts";
import { cacheDirectory } from "../../bench/workplace.ts";

const cache = cacheDirectory(process.env);

/** With these variables, the image contains neither the time nor the name of the machine. */
export const linuxEnvironment = { PATH: "/usr/bin:/bin", ...trees.linux.environment };

/** Distributions set MODVERSIONS, with which Kbuild preprocesses each exporting file a second time. */
const options = "-e MODULES -e MODVERSIONS -m CRC16 -m CRC32 -m BINFMT_MISC".split(" ");

const results = ["vmlinux", "Module.symvers", "arch/x86/boot/bzImage", "lib/crc16.ko", "fs/binfmt_misc.ko"];

const sha256 = (data: Buffer | string): string => createHash("sha256").update(data).digest("hex");

/** Returns the digests of a build's results. */
export const resultsIn = (build: string): Record<string, string> =>
  Object.fromEntries(results.map((name) => [name, sha256(readFileSync(join(build, name)))]));

const make = (cwd: string, ...argv: string[]) =>
  execa("make", ["-s", ...argv], { cwd, env: linuxEnvironment, extendEnv: false });

/** Copies Debian's Linux source into a directory, and returns a new build directory with `tinyconfig` and a few modules. */
export async function configureTinyLinux(directory: string, name: string): Promise<string> {
  const cached = await sourceOfTree(trees.linux, cache, console.log);
  const source = join(directory, "linux");
  const method = statSync(cached).dev === statSync(directory).dev ? "--link" : "--reflink=auto";
  if (!existsSync(source)) await execa("cp", ["-a", method, cached, source]);
  await make(source, `O=${name}`, "tinyconfig");
  await execa("../scripts/config", options, { cwd: join(source, name) });
  await make(source, `O=${name}`, "olddefconfig");
  return join(source, name);
}

/** Returns the results of plain make. They are cached for each source and toolchain, because the build takes minutes. */
export async function resultsOfMake(directory: string): Promise<Record<string, string>> {
  const cwd = await sourceOfTree(trees.linux, cache, console.log);
  const { stdout } = await execa("sh", ["-ec", "gcc --version; ld --version; xz -V; cat Makefile"], { cwd });
  const inputs = JSON.stringify([stdout, linuxEnvironment, options, results]);
  const file = join(cache, `tiny-linux-${sha256(inputs).slice(0, 16)}.json`);
  if (!existsSync(file)) {
    const build = await configureTinyLinux(directory, "by-make");
    await make(build, "-j2", ...trees.linux.arguments);
    writeFileSync(file, JSON.stringify(resultsIn(build)));
  }
  return JSON.parse(readFileSync(file, "utf8"));
}
