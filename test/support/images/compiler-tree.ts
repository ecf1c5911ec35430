import { copyFileSync, cpSync, mkdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { execaSync } from "execa";

/** Packages whose files a compiler finds below its sysroot: headers, start files, the C library to link with. */
const sysrootPackages = ["libc6", "libgcc-s1", "libc6-dev", "linux-libc-dev"];

/** Not for C, and large. */
const leftOut =
  /(cc1plus|lto1|lto-wrapper|lib[a-z]*san[_a-z]*\.(a|so)|libstdc\+\+.*|libgomp.*|libgcov.*|plugin)$/;

/**
 * Lays this machine's C compiler, assembler, linker and make into a directory that nodes share, whose image has none. They
 * are run as `DIRECTORY/bin/make`, `DIRECTORY/bin/cc`, on any node whose C library is not older than this machine's; `DIRECTORY/bin/cc-here` is the
 * same compiler for this machine. `asNodesSeeIt`: the directory's path on nodes.
 */
export function layCompiler(directory: string, asNodesSeeIt: string): void {
  const bin = join(directory, "bin");
  const lib = join(directory, "lib");
  const sysroot = join(directory, "sysroot");
  for (const each of [bin, lib, sysroot]) mkdirSync(each, { recursive: true });

  const gcc = output("readlink", "-f", output("sh", "-c", "command -v gcc"));
  const parts = dirname(output(gcc, "-print-libgcc-file-name"));
  // gcc looks for its parts beside itself: bin/../lib/gcc/TARGET/VERSION.
  const ownParts = join(directory, parts.replace(/^\/usr\//, ""));
  cpSync(parts, ownParts, { recursive: true, verbatimSymlinks: true, filter: (path) => !leftOut.test(path) });
  const programs = { gcc, make: which("make"), as: which("as"), ld: which("ld"), ar: which("ar") };
  for (const [name, path] of Object.entries(programs)) copyFileSync(path, join(bin, name));
  for (const library of librariesOf([
    ...Object.values(programs),
    join(parts, "cc1"),
    join(parts, "collect2"),
  ]))
    copyFileSync(library, join(lib, basename(library)));

  for (const path of output("dpkg", "-L", ...sysrootPackages).split("\n")) {
    if (!/^(\/usr)?\/(include|lib|lib64)\//.test(path) || path.includes("/gconv/")) continue;
    // Debian's own links lead from /lib to /usr/lib; in the copy there is one of the two.
    const to = join(sysroot, path.replace(/^\/(lib|lib64)\//, "/usr/$1/"));
    if (!statSync(path).isFile()) continue;
    mkdirSync(dirname(to), { recursive: true });
    copyFileSync(path, to);
  }
  symlinkSync("usr/lib", join(sysroot, "lib"));
  symlinkSync("usr/lib64", join(sysroot, "lib64"));

  for (const [name, at] of [
    ["cc", asNodesSeeIt],
    ["cc-here", directory],
  ] as const) {
    const words = `${at}/bin/gcc -B${at}/bin --sysroot=${at}/sysroot`;
    const script = `#!/bin/sh\nexport LD_LIBRARY_PATH=${at}/lib\nexec ${words} "$@"\n`;
    writeFileSync(join(bin, name), script, { mode: 0o755 });
  }
}

/** Shared libraries of programs that nodes need not have; the C library's own are theirs. */
function librariesOf(programs: readonly string[]): Set<string> {
  const paths = [...output("ldd", ...programs).matchAll(/=> (\/\S+)/g)].map(([, path = ""]) => path);
  const own = new Set(
    output("dpkg", "-L", "libc6")
      .split("\n")
      .map((path) => basename(path)),
  );
  return new Set(paths.filter((path) => !own.has(basename(path))));
}

function which(program: string): string {
  return output("readlink", "-f", output("sh", "-c", `command -v ${program}`));
}

function output(file: string, ...args: readonly string[]): string {
  return execaSync(file, args).stdout;
}
