import { lstatSync, readFileSync, realpathSync } from "node:fs";
import path from "node:path";
import { contentOf, maxContentLength } from "../../../state/model/settings/file-content.ts";
import { isPrivateFile } from "../../../state/model/settings/secret-kinds.ts";
import { stricterThan } from "../../../state/site-files/private-files.ts";
import { definitionFile } from "../definition.ts";
import { entriesBelow } from "../walk.ts";

/** apt reads these as an unprivileged user. */
const repositoryFile =
  /\.deb$|(?:^|\/)(?:Packages|Release|InRelease)(?:\.\w+)?$|\/apt\/(?:keyrings|trusted\.gpg\.d)\//;

/** Returns the files of a definition that only root may read in the image: the well-known secrets, and those stricter than image.yaml. */
export function privateFilesOf(directory: string): string[] {
  const top = realpathSync(directory);
  const isStricter = stricterThan(path.join(top, definitionFile), top);
  return entriesBelow(top).flatMap(({ name }) => {
    const file = path.join(top, name);
    const status = lstatSync(file);
    if (!status.isFile() || repositoryFile.test(name)) return [];
    const content = status.size > maxContentLength ? undefined : contentOf(readFileSync(file));
    return isStricter(file, status.mode) || isPrivateFile(name, { content }) ? name : [];
  });
}
