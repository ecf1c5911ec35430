import { existsSync, readFileSync, statSync } from "node:fs";
import { decodeText, withoutComments } from "../../../base/lib/decode-text.ts";
import { AppError, messageOf, orUndefined } from "../../../base/lib/errors.ts";
import {
  type ArchiveName,
  isLocalMirror,
  type Mirrors,
  withoutCredentials,
} from "../../../state/model/mirrors.ts";
import type { Distribution } from "../distribution.ts";

export type Login = { user: string; password: string };

/** A mirror that a build uses. `location` has no credentials. A guessed mirror need not exist. */
export type Mirror = { name: ArchiveName; location: string; login?: Login; isGuess?: true };

/** @throws AppError if the mirror is a directory that does not exist, or its credentials are unusable */
export function resolveMirror(name: ArchiveName, given: string, { credentialsFile }: Mirrors): Mirror {
  if (isLocalMirror(given)) {
    requireDirectory(given);
    return { name, location: given };
  }
  const url = new URL(given);
  const location = withoutCredentials(given);
  const found = url.username === "" ? storedLogin(url, credentialsFile) : url;
  if (found === undefined) return { name, location };
  const [user = "", password = ""] = [found.username, found.password].map(
    (text) => orUndefined(() => decodeURIComponent(text)) ?? text,
  );
  // apt_auth.conf(5) separates its fields with spaces, and has no quotes.
  if (/[\s\p{Cc}]/u.test(user + password))
    throw new AppError(
      "invalid",
      `the credentials of the mirror ${location} contain a space or a control character`,
    );
  return { name, location, login: { user, password } };
}

export function requireDirectory(location: string): void {
  if (orUndefined(() => statSync(location).isDirectory()) === true) return;
  throw new AppError("not-found", `the mirror ${location} is not a directory`, {
    hint: "mount it, or correct --mirror or mirrors in the configuration",
  });
}

function storedLogin({ origin }: URL, file: string | undefined): URL | undefined {
  if (file === undefined) return undefined;
  const urls = decodeText(readSetting("credentialsFile", file), file, withoutComments)
    .split("\n")
    .flatMap((line, index) => {
      if (/^\s*(?:#|$)/.test(line)) return [];
      const url = URL.parse(line.trim());
      if (url !== null && url.username !== "") return [url];
      throw new AppError("invalid", `${file}:${index + 1}: expected https://USER:PASSWORD@HOST`, {
        hint: "write #, / and ? in a password as %23, %2F and %3F",
      });
    });
  return urls.find((url) => url.origin === origin);
}

/** Reads the file that a key of `mirrors` names. */
export function readSetting(key: keyof Mirrors, file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (cause) {
    throw new AppError("environment", `cannot read mirrors.${key}: ${messageOf(cause)}`, { cause });
  }
}

function ownArchives({ family, ids }: Distribution): ArchiveName[] {
  if (family === "debian") return ["debian"];
  if (family === "ubuntu") return ["ubuntu", "ubuntuPorts"];
  if (ids.includes("rocky")) return ["rocky"];
  return ids.includes("almalinux") ? ["alma"] : [];
}

/** Returns the mirrors that replace the repositories of a distribution. Those of other distributions need not be available. */
export function mirrorsOf(distribution: Distribution, mirrors: Mirrors): Mirror[] {
  const own = ownArchives(distribution);
  if (own.length === 0 && mirrors.distribution !== undefined) {
    throw new AppError(
      "invalid",
      `cannot use a mirror for ${distribution.name}: its repositories are unknown`,
      {
        hint: "put the repository files into the image's definition",
      },
    );
  }
  const extra = ({ debian: ["debianSecurity"], rpm: ["epel"], ubuntu: [], other: [] } as const)[
    distribution.family
  ];
  const found = [...own, ...extra].flatMap((name) => {
    const given = (own.includes(name) ? mirrors.distribution : undefined) ?? mirrors[name];
    return given === undefined ? [] : [resolveMirror(name, given, mirrors)];
  });
  const [first] = found;
  return first?.name === "debian" && found.length === 1 ? [first, guessSecurity(first)] : found;
}

/** Most mirrors have /debian-security beside /debian. Others have all suites in one archive. */
function guessSecurity(debian: Mirror): Mirror {
  const beside = `${debian.location}-security`;
  const isBeside = isLocalMirror(beside)
    ? existsSync(beside)
    : new URL(debian.location).pathname.endsWith("debian");
  return { ...debian, name: "debianSecurity", location: isBeside ? beside : debian.location, isGuess: true };
}

/** Returns the mirrors for a build of debian-13 that an image of `distribution` waits for. */
export function mirrorsForDebian({ family }: Distribution, mirrors: Mirrors = {}): Mirrors {
  const { distribution: _, ...named } = mirrors;
  return family === "debian" ? mirrors : named;
}
