/** Compares the locales of a job with those of a node. A program whose locale is missing uses the C locale without any message. */
import { needsLocaleData } from "../../../common/locale-data.ts";
import type { LocalRequest } from "../local/server.ts";
import { treeSuffix, unknown, type User } from "../shared/fingerprints.ts";
import { localePath } from "../shared/locale-fingerprint.ts";
import { isComparablePath, type PathComparison } from "../shared/path-comparison.ts";

export type JobLocales = {
  user: User;
  names: readonly string[];
  /** The value of LOCPATH. */
  searchPath?: string;
  /** Present if the user has chosen the machines. The job then runs there in spite of a difference. */
  warn?: (difference: string, node: string) => void;
};

const maxLocales = 64;

/** Reads the fields `locales` and `localePath` of a run request (agent/native/client/locales.c). */
export function localesOf(
  { locales, localePath: searchPath }: LocalRequest,
  user: User,
): JobLocales | undefined {
  const names = typeof locales === "string" ? [...new Set(locales.split(" "))].filter(needsLocaleData) : [];
  if (names.length === 0) return undefined;
  return { user, names, ...(typeof searchPath === "string" && { searchPath }) };
}

/** Returns the start of a sentence that ends with "on NODE", or undefined if the member has the same locales. Never rejects. */
export async function localeDifference(
  locales: JobLocales,
  member: number,
  comparison: PathComparison,
): Promise<string | undefined> {
  const { user, names, searchPath = "" } = locales;
  if (names.length > maxLocales) return `more than ${maxLocales} locales cannot be compared`;
  try {
    for (const name of names) {
      const difference = await differenceOf(name, locales, member, comparison);
      if (difference !== undefined) return `the locale ${name} ${difference}`;
    }
    const trees = searchPath
      .split(":")
      .flatMap((path) => (isComparablePath(path) ? [path + treeSuffix] : []));
    const differing = await comparison.differing(member, await comparison.meanings(trees, user));
    return differing.length === 0 ? undefined : "the locales in LOCPATH are not the same";
  } catch {
    return "the locale cannot be compared";
  }
}

export function localeWarning(difference: string, nodes: string): string {
  return `${difference} on ${nodes}; sorting and text formats can differ from this machine's`;
}

async function differenceOf(
  name: string,
  { user, searchPath }: JobLocales,
  member: number,
  comparison: PathComparison,
): Promise<string | undefined> {
  const path = localePath(name, searchPath === undefined);
  const [[meaning], onMember] = await Promise.all([
    comparison.meanings([path], user),
    comparison.fingerprintsOn(member, [path]),
  ]);
  const theirs = onMember.get(path);
  const own = meaning?.local[0]?.fingerprint;
  if (theirs === unknown) return "cannot be compared";
  if (theirs === own) return undefined;
  if (theirs === "absent") return "is not installed";
  return own === "absent" ? "is missing here, but installed" : "has another version";
}
