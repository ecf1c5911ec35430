import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { pathsText, Tree } from "./foreign-tree.ts";
import { driverListPlace } from "./initrd/initrd.ts";
import { addedModules, moduleDirectories, moduleName, modulesOf, presentModules } from "./initrd/kernel.ts";

// Finds the drivers that a version lacks. A module works only with the kernel that it was built for.

type Version = Pick<ImageVersion, "root" | "kernelVersion">;

/** `added` were installed for the version's kernel besides its own, and `stranded` only for another kernel. */
type Drivers = { present: Set<string>; added: Set<string>; stranded: Set<string> };

function driversOf({ root, kernelVersion }: Version): Drivers {
  const tree = new Tree(root);
  const addedTo = (modules: string): string[] => addedModules(tree, modules).map(moduleName);
  const directories = moduleDirectories(tree);
  const modules = modulesOf(tree, kernelVersion);
  const added = new Set(addedTo(modules));
  const stranded = new Set(directories.filter((each) => each !== modules).flatMap(addedTo));
  return { present: presentModules(tree, { modules }), added, stranded: stranded.difference(added) };
}

/** Returns the drivers that `to` lacks: those that were added to `from` or its initrd, and those that are new but for another kernel. */
export function lostDrivers(from: Version, to: Version): string[] {
  const [before, after] = [driversOf(from), driversOf(to)];
  const listed = new Set(new Tree(from.root).text(driverListPlace).split(/\s+/).map(moduleName));
  return [
    ...before.added
      .difference(after.added)
      .union(after.stranded.difference(before.stranded))
      .union(listed.intersection(before.present).difference(after.present)),
  ].toSorted();
}

/** Returns the drivers that a version has only for another kernel. */
export function strandedDrivers(image: Version): string[] {
  return [...driversOf(image).stranded].toSorted();
}

export function lackingText(image: ImageVersion, drivers: readonly string[]): string {
  return `${referenceOf(image)} lacks these drivers for its kernel ${image.kernelVersion}: ${pathsText(drivers)}`;
}

export function driverRemedy(image: ImageVersion): string {
  return `build them for that kernel with DKMS, in the definition's script, or in provision shell-image ${referenceOf(image)}`;
}
