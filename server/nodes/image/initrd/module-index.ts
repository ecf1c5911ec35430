import path from "node:path";
import type { Tree } from "../foreign-tree.ts";
import { type Kernel, moduleFiles, moduleName } from "./kernel.ts";

/** A loadable module. `file` is relative to the kernel's module directory. */
export type Module = { name: string; file: string; needs: readonly string[] };

/** Reads the output of depmod (modules.dep(5)). Where a vendor's module replaces the kernel's, the index has the one that modprobe loads. */
export function readModuleIndex(
  tree: Pick<Tree, "text">,
  { modules }: Pick<Kernel, "modules">,
): Map<string, Module> {
  const lines = (file: string): string[][] =>
    tree
      .text(`${modules}/${file}`)
      .split("\n")
      .map((line) => line.trim().split(/\s+/));
  // A module may have several lines of soft dependencies, which it loads by name instead of linking to them.
  const soft = Map.groupBy(
    lines("modules.softdep").filter(([word]) => word === "softdep"),
    ([, name = ""]) => moduleName(name),
  );
  const providers = Map.groupBy(
    lines("modules.alias").filter(([word, alias = ""]) => word === "alias" && /^[\w-]+$/.test(alias)),
    ([, alias = ""]) => moduleName(alias),
  );
  const index = new Map<string, Module>();
  for (const [first = "", ...hard] of lines("modules.dep")) {
    if (!first.endsWith(":")) continue;
    const file = path.normalize(`/${first.slice(0, -1)}`).slice(1);
    const name = moduleName(file);
    const byName = (soft.get(name) ?? []).flatMap((words) => words.slice(2)).map(moduleName);
    const byAlias = byName.flatMap((alias) => providers.get(alias) ?? []).map(([, , module = ""]) => module);
    index.set(name, { name, file, needs: [...hard, ...byName, ...byAlias].map(moduleName) });
  }
  return index;
}

/** Returns the patterns of modules.alias by module name. */
export function readModuleAliases(
  tree: Pick<Tree, "text">,
  { modules }: Pick<Kernel, "modules">,
): Map<string, string[]> {
  const lines = tree.text(`${modules}/modules.alias`).matchAll(/^alias (\S+) (\S+)$/gm);
  const byName = Map.groupBy(lines, (line) => moduleName(line[2] ?? ""));
  return new Map([...byName].map(([name, own]) => [name, own.map((line) => line[1] ?? "")]));
}

/** Returns true if depmod has run since the modules last changed. */
export function isIndexCurrent(tree: Tree, kernel: Kernel): boolean {
  const index = readModuleIndex(tree, kernel);
  const files = new Set(moduleFiles(tree, kernel.modules));
  return (
    tree.has(`${kernel.modules}/modules.dep.bin`) &&
    files.values().every((file) => index.has(moduleName(file))) &&
    index.values().every(({ file }) => files.has(`${kernel.modules}/${file}`))
  );
}

/** Returns the named modules and all that they need. Names that the index lacks are skipped. */
export function withDependencies(index: ReadonlyMap<string, Module>, names: Iterable<string>): Module[] {
  const wanted = new Set(names);
  for (const name of wanted) for (const needed of index.get(name)?.needs ?? []) wanted.add(needed);
  return [...wanted].sort().flatMap((name) => index.get(name) ?? []);
}
