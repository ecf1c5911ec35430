/** Describes entries that Provision creates in a directory. An entry is a file or a socket unless a field says otherwise. */
export type OwnName = {
  name: RegExp;
  /** The entry is a directory. This matches the relative paths of Provision's files, links and directories in it. */
  contents?: RegExp;
  /** The entry is a directory. This matches the relative paths that count with everything below them, because another program fills them. */
  trees?: RegExp;
  /** The entry is a link, and this matches its target. */
  link?: RegExp;
  /** The entry is Provision's only if its first bytes match. */
  text?: RegExp;
  /** Set if the site chooses the names, so that the record lists each path. In a directory, listed paths count besides `contents`. */
  isListed?: true;
  /** A match of the first bytes of the entry, or of `file` in it, replaces the directory's record. */
  proof?: { file?: string; text: RegExp };
  /** Set if other programs use the name too, so that it does not identify a directory of a release without records. */
  isCommonName?: true;
};

/** The value of `contents` or `trees` that matches every path. */
export const everything = /^/;

/** The file that reserves Provision's names in a directory. */
export const recordName = ".provision-owned";
