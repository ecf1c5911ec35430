// Builds the bundle of an npm installation. scripts/entry.sh runs this before the first command.
import { existsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { removeTree } from "../common/remove-tree.ts";
import { installationRoot } from "../server/paths.ts";
import { writeBundle } from "./bundle.ts";

process.umask(0o022);
const bundle = join(installationRoot, "bundle");
const unfinished = `${bundle}.${process.pid}`;
try {
  await writeBundle(unfinished);
  await rename(unfinished, bundle);
} catch (error) {
  // Two first commands can run at once; the slower one uses the other's bundle.
  if (!existsSync(bundle)) throw error;
} finally {
  await removeTree(unfinished);
}
