import type { Tree } from "../foreign-tree.ts";

// Enables and masks systemd units in a tree. The tree's own systemctl may be for another architecture, and the head's may be too old for it.

const local = "/etc/systemd/system";

/** Returns the file of a unit, or undefined if the tree has none. A masked unit still has its file. */
export function unitFile(tree: Tree, unit: string): string | undefined {
  return [local, "/usr/lib/systemd/system", "/lib/systemd/system"]
    .map((directory) => `${directory}/${unit}`)
    .find((place) => tree.linkTarget(place) === undefined && tree.file(place) !== undefined);
}

export function isEnabled(tree: Tree, unit: string): boolean {
  return enablingLinks(tree, unit).length > 0 && !isMasked(tree, unit);
}

export function isMasked(tree: Tree, unit: string): boolean {
  return tree.linkTarget(`${local}/${unit}`) === "/dev/null";
}

/** Unmasks a unit and creates the links of its [Install] section (systemd.unit(5)). Does nothing if the tree lacks the unit. */
export function enableUnit(tree: Tree, unit: string): void {
  const file = unitFile(tree, unit);
  if (file === undefined) return;
  unmaskUnit(tree, unit);
  const install = tree.text(file).split(/^\[Install\]$/m)[1] ?? "";
  const values = (key: string): string[] =>
    [...install.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].flatMap(
      ([, list = ""]) => list.match(/[\w@.-]+/g) ?? [],
    );
  for (const target of values("WantedBy")) tree.link(`${local}/${target}.wants/${unit}`, file);
  for (const alias of values("Alias")) tree.link(`${local}/${alias}`, file);
}

export function disableUnit(tree: Tree, unit: string): void {
  for (const link of enablingLinks(tree, unit)) tree.remove(link);
}

export function maskUnit(tree: Tree, unit: string): void {
  tree.link(`${local}/${unit}`, "/dev/null");
}

export function unmaskUnit(tree: Tree, unit: string): void {
  if (isMasked(tree, unit)) tree.remove(`${local}/${unit}`);
}

function enablingLinks(tree: Tree, unit: string): string[] {
  return tree
    .list(local)
    .filter((name) => /\.(?:wants|requires)$/.test(name))
    .map((name) => `${local}/${name}/${unit}`)
    .filter((place) => tree.linkTarget(place) !== undefined);
}
