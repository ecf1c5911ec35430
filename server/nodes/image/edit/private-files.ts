import { lstatSync, readFileSync, realpathSync, statSync } from "node:fs";
import path from "node:path";
import { contentOf, maxContentLength } from "../../../state/model/settings/file-content.ts";
import { isPrivateFile, mayAddCredential } from "../../../state/model/settings/secret-kinds.ts";
import { CheckoutAccess } from "../../../state/site-files/checkout-access.ts";
import { resolveInside } from "../foreign-tree.ts";
import { entriesBelow } from "../walk.ts";

/** apt reads these as an unprivileged user. */
const repositoryFile =
  /\.deb$|(?:^|\/)(?:Packages|Release|InRelease)(?:\.\w+)?$|\/apt\/(?:keyrings|trusted\.gpg\.d)\//;

/** `files` is the definition's subdirectory that is copied to `/`, and `root` is the tree of the image's current version. */
export type Installed = { files: string; root: string };

/**
 * Returns the files of a definition that only root may read in the image: the well-known secrets, and those that fewer users can read
 * than another file of the definition. A pull under the umask 027 does not hide a file that is `installed` for all users.
 */
export function privateFilesOf(directory: string, installed?: Installed): string[] {
  const top = realpathSync(directory);
  const files = entriesBelow(top).flatMap(({ name }) => {
    const place = path.join(top, name);
    const status = lstatSync(place);
    const { mode, size } = status;
    return status.isFile() && !repositoryFile.test(name) ? { name, place, mode, size } : [];
  });
  const access = new CheckoutAccess(top);
  for (const file of files) access.add(file);
  return files.flatMap((file) => {
    const { name, place, size } = file;
    const bytes = size > maxContentLength ? undefined : readFileSync(place);
    if (isPrivateFile(name, { content: bytes && contentOf(bytes) })) return name;
    if (!access.isStricter(file)) return [];
    if (installed === undefined || access.isOwnerOnly(file)) return name;
    const former = publicCopyIn(installed, name);
    if (former === undefined) return name;
    return bytes !== undefined && mayAddCredential(readFileSync(former).toString(), bytes.toString())
      ? name
      : [];
  });
}

/** Returns the place of a file in the image's tree, if all users can read it there. */
function publicCopyIn({ files, root }: Installed, name: string): string | undefined {
  const inImage = path.relative(files, name);
  const place = inImage.startsWith("../") ? undefined : resolveInside(root, `/${inImage}`);
  if (place === undefined) return undefined;
  const status = statSync(place);
  return status.isFile() && (status.mode & 0o004) !== 0 ? place : undefined;
}
