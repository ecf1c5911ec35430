import type { PackageFormat } from "../packages.ts";

const patterns: Readonly<Record<PackageFormat, RegExp>> = {
  // NAME, NAME:ARCH, NAME=VERSION and NAME/SUITE. apt-get would remove a name that ends with a hyphen.
  deb: /^[a-z0-9][a-z0-9+.-]*[a-z0-9+](?::[a-z0-9]+)?(?:=[0-9][\w.+:~-]*(?<!-)|\/[a-z][a-z0-9-]*(?<!-))?$/,
  // NAME, NAME-[EPOCH:]VERSION[-RELEASE][.ARCH], a capability such as perl(JSON), @GROUP and @MODULE:STREAM/PROFILE.
  rpm: /^(?:\w[\w.+:~^-]*(?:\([\w.+:/-]+\))?|@\^?\w[\w.+:/ -]*)(?<![ -])$/,
};

/** Returns the format of a package file such as `./tool.rpm`, or undefined for any other entry of a package list. */
export function packageFileFormat(entry: string): PackageFormat | undefined {
  if (entry.endsWith(".deb")) return "deb";
  return entry.endsWith(".rpm") ? "rpm" : undefined;
}

/** Returns true if the package manager of `format` accepts the name. Without `format`, either one may accept it. */
export function isPackageName(text: string, format?: PackageFormat): boolean {
  const accepted = format === undefined ? Object.values(patterns) : [patterns[format]];
  return packageFileFormat(text) === undefined && accepted.some((pattern) => pattern.test(text));
}

/** Returns an entry without its version, its suite or the digest of its file. */
export function packageNameOf(entry: string): string {
  return entry.replace(/[=/].*/, "");
}
