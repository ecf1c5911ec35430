// Writes the directory from which images/packages/apt-mirrors.pl and dnf.sh read the mirrors. It is outside the image, so the
// credentials stay there.
import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { getCACertificates } from "node:tls";
import { pathToFileURL } from "node:url";
import { isLocalMirror, type Mirrors } from "../../../state/model/mirrors.ts";
import { distributionOf } from "../distribution.ts";
import { Tree } from "../foreign-tree.ts";
import { mirrorsPlace, sharedPlace } from "../inside.ts";
import { packageManagerOf } from "../packages.ts";
import { type Mirror, mirrorsOf, readSetting } from "./locations.ts";

/** `url` is how the package manager refers to the mirror. */
export type PlacedMirror = Mirror & { url: string };

/** The mirrors of a command inside a tree. `directories` is for `InsideRun`. */
export type SharedMirrors = { used: PlacedMirror[]; directories: Record<string, string> };

/** Adds the mirrors for the tree `root` to the directory `shared` of images/edit.sh. */
export function shareMirrors(root: string, shared: string, mirrors: Mirrors = {}): SharedMirrors {
  const found = packageManagerOf(root) === "none" ? [] : mirrorsOf(distributionOf(new Tree(root)), mirrors);
  const used = place(found, ({ name }) => `file://${mirrorsPlace}/${name}`);
  if (used.length > 0) writeFiles(path.join(shared, "mirrors"), `${sharedPlace}/mirrors`, used, mirrors);
  const local = used.filter(({ location }) => isLocalMirror(location));
  return { used, directories: Object.fromEntries(local.map(({ name, location }) => [name, location])) };
}

/** Creates `directory` with Debian's mirrors for the head's own apt, if there are any. */
export function writeHostMirrors(directory: string, mirrors: Mirrors = {}): PlacedMirror[] {
  // With file:, dpkg would look for the packages inside the new tree.
  const used = place(mirrorsOf({ name: "Debian", family: "debian", ids: [] }, mirrors), ({ location }) =>
    pathToFileURL(location).href.replace("file:", "copy:"),
  );
  if (used.length > 0) writeFiles(directory, directory, used, mirrors);
  return used;
}

/** dnf prints all settings of a repository in some errors, and nodes can read the build log. */
export function withoutPasswords(line: string, used: readonly Mirror[]): string {
  return used.reduce(
    (text, { login }) => (login?.password ? text.replaceAll(login.password, "***") : text),
    line,
  );
}

function place(mirrors: readonly Mirror[], urlOfDirectory: (mirror: Mirror) => string): PlacedMirror[] {
  return mirrors.map((each) => ({
    ...each,
    url: isLocalMirror(each.location) ? urlOfDirectory(each) : each.location,
  }));
}

/** `seenAs` is the path of `directory` for the package manager. */
function writeFiles(
  directory: string,
  seenAs: string,
  used: readonly PlacedMirror[],
  { keyring }: Mirrors,
): void {
  mkdirSync(directory);
  const write = (file: string, lines: readonly string[], mode = 0o644): void =>
    writeFileSync(path.join(directory, file), lines.map((line) => `${line}\n`).join(""), { mode });
  // Many mirrors leave out the translated descriptions, and apt fails on an index that is listed but missing.
  const apt = ['Acquire::Languages "none";'];
  const logins: string[] = [];
  for (const { name, url, location, login, isGuess } of used) {
    const dnf = login === undefined ? [] : [`username=${login.user}`, `password=${login.password}`];
    if (login !== undefined) logins.push(`machine ${url}/ login ${login.user} password ${login.password}`);
    // apt's unprivileged user may have no access to the directory.
    if (isLocalMirror(location)) apt.push('APT::Sandbox::User "root";');
    // An image may have no certificates, and lacks that of a site's own authority.
    if (url.startsWith("https:")) {
      write("ca.pem", [...getCACertificates("system"), ...getCACertificates("extra")]);
      apt.push(`Acquire::https::${new URL(url).hostname}::CaInfo "${seenAs}/ca.pem";`);
      dnf.push(`sslcacert=${seenAs}/ca.pem`);
    }
    write(name, [url]);
    write(`${name}.repo`, dnf, 0o600);
    if (isGuess === true) write(`${name}.guess`, []);
  }
  if (logins.length > 0) {
    write("auth.conf", logins, 0o600);
    apt.push(`Dir::Etc::netrc "${seenAs}/auth.conf";`);
  }
  write("apt.conf", apt);
  if (keyring === undefined) return;
  const key = readSetting("keyring", keyring);
  // apt takes the format of a key from its file name.
  writeFileSync(path.join(directory, key.includes("-----BEGIN PGP") ? "keyring.asc" : "keyring.gpg"), key);
}
