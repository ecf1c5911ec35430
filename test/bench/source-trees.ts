import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { sourceOf } from "./sources.ts";
import { cacheDirectory } from "./workplace.ts";

/** What mpmake is measured with: real trees as Debian has their sources. */
export const treeNames = ["lua", "sed", "redis", "linux"] as const;
export type TreeName = (typeof treeNames)[number];

export type Tree = {
  name: string;
  package: string;
  /** Each machine is as fast as this share of a processor. */
  share: number;
  rounds: number;
  arguments: readonly string[];
  /** So that a build tells of no time and no machine. */
  environment?: Readonly<Record<string, string>>;
  /** Done once, before anything is timed. */
  configure?: string;
  /** Where below the source everything is made; without it the source itself. */
  output?: string;
};

export const trees: Readonly<Record<TreeName, Tree>> = {
  lua: {
    name: "Lua 5.4",
    package: "lua5.4",
    share: 0.18,
    rounds: 3,
    arguments: ["-C", "src", "all", "MYCFLAGS=-DLUA_USE_POSIX", "MYLIBS=-Wl,-E"],
  },
  sed: {
    name: "sed (autotools)",
    package: "sed",
    share: 0.18,
    rounds: 3,
    arguments: [],
    configure: "FORCE_UNSAFE_CONFIGURE=1 ./configure --quiet --disable-nls",
  },
  redis: {
    name: "Redis",
    package: "redis",
    share: 0.36,
    rounds: 3,
    arguments: ["MALLOC=libc"],
    environment: { SOURCE_DATE_EPOCH: "1767225600" },
  },
  linux: {
    name: "Linux 6.1 tinyconfig",
    package: "linux",
    share: 0.36,
    rounds: 1,
    arguments: ["O=build"],
    environment: {
      KBUILD_BUILD_TIMESTAMP: "2026-01-01",
      KBUILD_BUILD_USER: "bench",
      KBUILD_BUILD_HOST: "bench",
    },
    configure: "make -s O=build tinyconfig",
    output: "build",
  },
};

/** A tree that can be built again and again. */
export type ReadyTree = { source: string; output: string; renew: () => Promise<void> };

/** Puts a tree into a directory, configured, as nothing has been built of it. */
export async function layTree(tree: Tree, shared: string, say: (text: string) => void): Promise<ReadyTree> {
  const kept = await sourceOf(cacheDirectory(process.env), tree.package, say);
  const source = join(shared, tree.package);
  const output = join(source, tree.output ?? "");
  const before = `${source}.before`;
  say(`mpmake, ${tree.name}: copied and configured`);
  mkdirSync(source);
  await execa("cp", ["-a", "--reflink=auto", `${kept}/.`, source]);
  if (tree.configure !== undefined) await execa("sh", ["-c", tree.configure], { cwd: source });
  await execa("cp", ["-a", "--reflink=auto", output, before]);
  return {
    source,
    output,
    renew: async () => {
      await execa("rm", ["-rf", output]);
      await execa("cp", ["-a", "--reflink=auto", before, output]);
    },
  };
}
