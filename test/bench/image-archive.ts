import { existsSync, renameSync } from "node:fs";
import { execa } from "execa";
import { entriesBelow } from "../../server/nodes/image/walk.ts";

/**
 * Packs a tree as `wwctl image build` does, unless `file` exists: as a newc archive, compressed by gzip or pigz at its default level.
 * `omitted` are relative paths of files and directories.
 */
export async function cachedImageArchive(
  root: string,
  omitted: readonly string[],
  file: string,
  compressor = "gzip",
): Promise<void> {
  if (existsSync(file)) return;
  const names = entriesBelow(root)
    .map(({ name }) => name)
    .filter((name) => !omitted.some((each) => `${name}/`.startsWith(`${each}/`)));
  const draft = `${file}.new`;
  const script = 'set -o pipefail; cpio --quiet --create --null --format=newc | "$1" >"$0"';
  await execa("bash", ["-c", script, draft, compressor], { cwd: root, input: names.join("\0") });
  renameSync(draft, file);
}
