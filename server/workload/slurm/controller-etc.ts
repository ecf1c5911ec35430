import { lstatSync, readdirSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { listOrEmpty, replaceFile } from "../../base/os/files.ts";
import { makeDirectory } from "./files.ts";
import { contentOf, generatedInEtc, type SiteFile } from "./site.ts";

/** The controller's sandbox sees its image here too, because its own /etc hides the image's. */
export const imagePlace = "/run/image";

/**
 * Gives the controller's /etc the site's files, and links to the rest of the image's /etc. Programs need that for their
 * alternatives, libraries and certificates. slurmdbd has the directory mounted too, so it is changed in place.
 */
export function fillEtc(etc: string, root: string, files: readonly SiteFile[]): void {
  for (const name of readdirSync(etc).filter((each) => !generatedInEtc.includes(each)))
    removeTreeSync(join(etc, name));
  for (const file of files) {
    makeDirectory(dirname(join(etc, file.name)), 0o755);
    replaceFile(join(etc, file.name), contentOf(file), { mode: file.mode });
  }
  const link = (below: string): void => {
    const source = join(root, "etc", below);
    // A link of the image could lead to a directory of the head.
    if (lstatSync(source, { throwIfNoEntry: false })?.isDirectory() !== true) return;
    for (const name of listOrEmpty(source).map((entry) => join(below, entry))) {
      if (name === "slurm" || generatedInEtc.includes(name)) continue;
      const own = lstatSync(join(etc, name), { throwIfNoEntry: false });
      if (own === undefined) symlinkSync(join(imagePlace, "etc", name), join(etc, name));
      else if (own.isDirectory()) link(name);
    }
  };
  link("");
}
