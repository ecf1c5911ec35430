import { mkdir, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { scratchDirectory } from "../../../common/remove-tree.ts";
import { execa } from "../../base/os/execa.ts";
import { parentsOf } from "../../../common/parent-paths.ts";
import { resolveInside, Tree } from "../image/foreign-tree.ts";
import { sharedPlace } from "../image/inside.ts";
import { sandboxed } from "../image/sandbox.ts";
import type { OverlayFile } from "./files/overlay-file.ts";

const timeoutMs = 10_000;
const systemPath = "/usr/sbin:/usr/bin:/sbin:/bin";

/**
 * Runs a script in an image whose /etc also has `files`, without a network. Returns its error output if it fails.
 * @throws if the script cannot be started or does not end
 */
export async function runWithFiles(
  root: string,
  files: readonly OverlayFile[],
  script: string,
): Promise<string | undefined> {
  await using scratch = scratchDirectory(join(tmpdir(), "provision-check-"));
  await layEtc(new Tree(root), files, scratch.path);
  const mounts = { "/etc": join(scratch.path, "etc") };
  const { file, args, env } = sandboxed(
    systemPath,
    { root, shared: root, hostname: "localhost", mounts, network: false },
    script,
  );
  const { exitCode, stderr } = await execa(file, args, {
    env,
    extendEnv: false,
    reject: false,
    stdin: "ignore",
    stdout: "ignore",
    timeout: timeoutMs,
    killSignal: "SIGKILL",
    maxBuffer: 2 ** 20,
  });
  if (exitCode === undefined) throw new Error(`the program gave no result within ${timeoutMs / 1000} s`);
  return exitCode === 0 ? undefined : stderr;
}

/** Creates an /etc with the given files and with links to the image's other files, which is much faster than a copy. */
async function layEtc(tree: Tree, files: readonly OverlayFile[], top: string): Promise<void> {
  const contents = new Map(
    files.filter(({ path }) => path.startsWith("/etc/")).map(({ path, content }) => [path, content]),
  );
  const directories = new Set(
    ["/etc", ...[...contents.keys()].flatMap(parentsOf)].filter((path) => path !== "/"),
  );
  // The links are created last, so that nothing is written through one of them.
  for (const directory of directories) await mkdir(join(top, directory), { recursive: true, mode: 0o755 });
  for (const [path, content] of contents) await writeFile(join(top, path), content, { mode: 0o440 });
  const others = [...directories]
    .flatMap((directory) => tree.list(directory).map((name) => join(directory, name)))
    .filter((path) => !contents.has(path) && !directories.has(path));
  for (const path of others) {
    const original = resolveInside(tree.root, path);
    if (original !== undefined)
      await symlink(join(sharedPlace, relative(tree.root, original)), join(top, path));
  }
}
