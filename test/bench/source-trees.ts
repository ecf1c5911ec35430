import { statSync } from "node:fs";
import { basename, join } from "node:path";
import { execa } from "execa";
import { findProgram } from "../../server/base/os/processes.ts";
import { notInstalled } from "../../server/base/os/system-packages.ts";
import { sourceOf } from "./sources.ts";
import { cacheDirectory } from "./workplace.ts";

/** What mpmake is measured with: real trees as Debian has their sources. */
export const treeNames = ["lua", "sed", "redis", "libuv", "linux"] as const;
export type TreeName = (typeof treeNames)[number];

export type Tree = {
  name: string;
  package: string;
  /** The number of machines, including the home node. */
  machines: number;
  /** Each machine is as fast as this share of a processor. Together they must fit on two cores. */
  share: number;
  arguments: readonly string[];
  /** The build needs these programs besides make and the compiler. The values are their Debian packages. */
  programs?: Readonly<Record<string, string>>;
  /** So that a build tells of no time and no machine. */
  environment?: Readonly<Record<string, string>>;
  /** Done once, before anything is timed. */
  configure?: string;
  /** The tree is built with Ninja. CMake gets these arguments in each copy, because it stores absolute paths. */
  cmake?: readonly string[];
  /** Each tool makes these targets before anything is timed. */
  prepared?: readonly string[];
  targets?: readonly string[];
  /** The tree builds in the subdirectory that `O=` names, and leaves its sources unchanged. `configure` must use `build`. */
  hasOutputDirectory?: true;
};

export const trees: Readonly<Record<TreeName, Tree>> = {
  lua: {
    name: "Lua 5.4",
    package: "lua5.4",
    machines: 5,
    share: 0.18,
    arguments: ["-C", "src", "all", "MYCFLAGS=-DLUA_USE_POSIX", "MYLIBS=-Wl,-E"],
  },
  sed: {
    name: "sed (autotools)",
    package: "sed",
    machines: 5,
    share: 0.18,
    arguments: [],
    configure: "FORCE_UNSAFE_CONFIGURE=1 ./configure --quiet --disable-nls",
  },
  redis: {
    name: "Redis",
    package: "redis",
    machines: 5,
    share: 0.36,
    arguments: ["MALLOC=libc"],
    environment: { SOURCE_DATE_EPOCH: "1767225600" },
  },
  libuv: {
    name: "libuv and its tests (CMake and Ninja)",
    package: "libuv1",
    machines: 14,
    share: 0.14,
    programs: { cmake: "cmake", ninja: "ninja-build" },
    cmake: ["-G", "Ninja", "-B", "out", "-DCMAKE_BUILD_TYPE=Release", "-DLIBUV_BUILD_TESTS=ON"],
    arguments: ["-C", "out"],
    targets: ["uv_run_tests_a"],
  },
  linux: {
    name: "Linux 6.1 tinyconfig, kernel/",
    package: "linux",
    machines: 14,
    share: 0.14,
    programs: { flex: "flex", bison: "bison", bc: "bc" },
    // Without a target, nm loads every linker plugin of this machine for each object file.
    arguments: ["NM=nm --target=elf32-i386"],
    prepared: ["prepare"],
    targets: ["kernel/"],
    environment: {
      KBUILD_BUILD_TIMESTAMP: "2026-01-01",
      KBUILD_BUILD_USER: "bench",
      KBUILD_BUILD_HOST: "bench",
    },
    configure: "make -s O=build tinyconfig",
    hasOutputDirectory: true,
  },
};

/** One tool's copy of a configured tree: where to run make, with which arguments, and where its files appear. */
export type TreeCopy = {
  cwd: string;
  arguments: readonly string[];
  output: string;
  /** Records the state to which `restore` returns. */
  save: () => Promise<void>;
  restore: () => Promise<void>;
};

/** Returns the cached sources of a tree. It checks the programs first, because the download can take minutes. */
export async function sourceOfTree(tree: Tree, cache: string, say: (text: string) => void): Promise<string> {
  for (const [program, debianPackage] of Object.entries(tree.programs ?? {}))
    if (findProgram(program, process.env["PATH"] ?? "") === undefined)
      throw notInstalled(program, debianPackage);
  return sourceOf(cache, tree.package, say);
}

async function replace(directory: string, by: string): Promise<void> {
  await execa("rm", ["-rf", directory]);
  await execa("cp", ["-a", "--reflink=auto", by, directory]);
}

/** Puts a tree into a directory and configures it. Returns a function that makes named copies, which can be built at the same time. */
export async function layTree(
  tree: Tree,
  shared: string,
  say: (text: string) => void,
): Promise<(name: string) => Promise<TreeCopy>> {
  const kept = await sourceOfTree(tree, cacheDirectory(process.env), say);
  const source = join(shared, tree.package);
  say(`mpmake, ${tree.name}: copying and configuring`);
  const canLink = tree.hasOutputDirectory === true && statSync(kept).dev === statSync(shared).dev;
  await execa("cp", ["-a", canLink ? "--link" : "--reflink=auto", kept, source]);
  if (tree.configure !== undefined)
    await execa("sh", ["-c", tree.configure], { cwd: source, env: { ...tree.environment } });
  const configured = tree.hasOutputDirectory ? join(source, "build") : source;
  return async (name) => {
    const output = `${configured}-${name}`;
    await replace(output, configured);
    return {
      ...(tree.hasOutputDirectory
        ? { cwd: source, arguments: [`O=${basename(output)}`, ...tree.arguments] }
        : { cwd: output, arguments: tree.arguments }),
      output,
      save: () => replace(`${output}.saved`, output),
      restore: () => replace(output, `${output}.saved`),
    };
  };
}
