import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import path from "node:path";
import { type ImageCatalog, type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { ancestryOf, originOf } from "./ancestry.ts";
import { pathsText } from "./foreign-tree.ts";
import { entriesBelow } from "./walk.ts";

// Finds the edits of shell-image that a build lacks. A build has those that the definition repeats, and the IDs of accounts.

type Finder = Pick<ImageCatalog, "find">;

/** Provision and the system's tools derive these files from others. */
const derivedFile =
  /^(?:boot\/initrd|var\/cache\/|usr\/lib\/provision\/|etc\/(?:ld\.so\.cache|\.pwd\.lock|[^/]+-)$|var\/lib\/dpkg\/[^/]+-old$)/;

/** Larger files are compared by size and time. */
const mostReadBytes = 16 * 2 ** 20;

const mostNamed = 5;

/** Returns a sentence if the built version `image` lacks what a shell has changed in `former`. */
export function lostEditsText(
  former: ImageVersion,
  image: ImageVersion,
  catalog: Finder,
): string | undefined {
  if (originOf(former) !== "shell" || originOf(image) !== "build") return undefined;
  if (ancestryOf(image, catalog).base?.reference === referenceOf(former)) return undefined;
  const text = `${referenceOf(image)} lacks the changes that shell-image made in ${referenceOf(former)}`;
  const original = uneditedVersion(former, catalog);
  if (original === undefined) return text;
  const lost = lostEdits(original.root, former.root, image.root);
  const more = lost.length > mostNamed ? ` and ${lost.length - mostNamed} more` : "";
  return lost.length === 0 ? undefined : `${text}: ${pathsText(lost.slice(0, mostNamed))}${more}`;
}

/** Returns the version before the first shell, unless it has been removed. */
function uneditedVersion(edited: ImageVersion, catalog: Finder): ImageVersion | undefined {
  const reference = /^shell in (.+)$/.exec(edited.source ?? "")?.[1];
  if (reference === undefined) return edited;
  const parent = catalog.find(reference);
  return parent && parent.builtAtMs < edited.builtAtMs ? uneditedVersion(parent, catalog) : undefined;
}

/** Compares lines, because a build can have an edit and further changes in one file, such as a new package's account. */
function lostEdits(originalRoot: string, editedRoot: string, builtRoot: string): string[] {
  const [original, edited, built] = [filesOf(originalRoot), filesOf(editedRoot), filesOf(builtRoot)];
  const isLost = (name: string): boolean => {
    const [originalFile, editedFile] = [original.get(name), edited.get(name)];
    if (originalFile && editedFile && lstatSync(originalFile).ino === lstatSync(editedFile).ino) return false;
    const [before, after] = [stateOf(originalFile), stateOf(editedFile)];
    if (before === after) return false;
    const now = stateOf(built.get(name));
    if (now === before) return true;
    const [old, wanted, present] = [linesOf(before), linesOf(after), linesOf(now)];
    return !wanted.difference(old).isSubsetOf(present) || !old.difference(wanted).isDisjointFrom(present);
  };
  return [...new Set([...edited.keys(), ...original.keys()])]
    .filter((name) => !derivedFile.test(name) && isLost(name))
    .map((name) => `/${name}`);
}

/** Maps each name in a tree to its path on the head. No such path leads through a link. */
function filesOf(root: string): Map<string, string> {
  return new Map(entriesBelow(root).map(({ name }) => [name, path.join(root, name)]));
}

/** Returns a line with the type, the mode and the owner, followed by the content. */
function stateOf(file: string | undefined): string {
  if (file === undefined) return "\0absent";
  const stat = lstatSync(file);
  const attributes = `\0${stat.mode} ${stat.uid} ${stat.gid}\n`;
  if (stat.isSymbolicLink()) return attributes + readlinkSync(file);
  if (!stat.isFile()) return attributes;
  return (
    attributes + (stat.size > mostReadBytes ? `${stat.size} ${stat.mtimeMs}` : readFileSync(file, "latin1"))
  );
}

function linesOf(state: string): Set<string> {
  return new Set(state.split("\n"));
}
