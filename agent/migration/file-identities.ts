/**
 * CRIU reopens a job's files by name, as root. A user who replaces one with a symbolic link during the move would get any file on the
 * target, so the target compares what the restored job has open with what the original had.
 */

/** `slot`: the process and the descriptor, mapping or working directory. `identity` is empty for a deleted file, which CRIU copies. */
export type FileIdentity = { slot: string; mapping: boolean; path: string; identity: string };

const keyOf = ({ slot, path, identity }: FileIdentity): string =>
  JSON.stringify(identity === "" ? [slot] : [slot, path, identity]);

/** Returns the name of a file that is not the same in both, or undefined. */
export function changedFile(
  original: readonly FileIdentity[],
  restored: readonly FileIdentity[],
): string | undefined {
  const [before, after] = [new Set(original.map(keyOf)), new Set(restored.map(keyOf))];
  // The restored processes still have descriptors of CRIU's, and the kernel may have merged their mappings.
  const changed =
    original.find((file) => !file.mapping && !after.has(keyOf(file))) ??
    restored.find((file) => file.mapping && file.identity !== "" && !before.has(keyOf(file)));
  return changed?.path;
}
