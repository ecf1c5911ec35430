/** These names belong to the repository, an editor or a file manager, and never to the nodes. */
const toolFiles: readonly RegExp[] = [
  /^\.(?:git|gitkeep|DS_Store)$/,
  // These are the backups, automatic saves and locks of Emacs, and the backups of many other programs.
  /~$|^#.*#$|^\.#/,
  /^\..*\.(?:sw[a-px]|kate-swp)$|___jb_\w+___$/,
  // git mergetool writes these.
  /[._](?:BACKUP|BASE|LOCAL|REMOTE)[._]\d+(?:\.[^.]+)?$/,
];

/** A file with such an ending may be wanted, so it counts as a leftover only beside its original. */
const copyEnding =
  /\.(?:orig|rej|bak|swp|save(?:\.\d+)?|rpm(?:save|new|orig)|(?:dpkg|ucf)-(?:old|new|dist))$/i;

/** Removes from the names in a directory those that a program has left there. They often hold an earlier version of a secret. */
export function withoutLeftovers(names: readonly string[]): string[] {
  const all = new Set(names);
  const isCopy = (name: string): boolean => copyEnding.test(name) && all.has(name.replace(copyEnding, ""));
  return names.filter((name) => !isCopy(name) && !toolFiles.some((pattern) => pattern.test(name)));
}
