import { unescape } from "node:querystring";
import { machineProblemHint } from "../failure.ts";
import type { PlacedMirror } from "./mirror-files.ts";

/** `cause` is a sentence that names the mirror. */
type MirrorFailure = { cause: string; hint: string };

const update = "update the mirror, or copy it completely";

/** Messages of apt and dnf that contain the mirror's URL. The first group is the file that they name. */
const aboutMirror: readonly (readonly [RegExp, string, string])[] = [
  [
    /\b40[13] +(?:Unauthorized|Forbidden)|Status code: 40[13]/,
    "refused access",
    "check the user name and password in its URL or in mirrors.credentialsFile",
  ],
  [
    /([^/\s]+\.(?:deb|rpm))\b.*(?:\b404\b|File not found|Failed to stat|Curl error \(37\))/,
    "lacks the file",
    update,
  ],
  [/([^/\s]+) +(?:Hash Sum mismatch|File has unexpected size)/, "has a damaged copy of", update],
  [
    /certificate (?:verif|is not trusted|problem)/i,
    "has a certificate that this machine does not trust",
    "add its authority to this machine's certificates",
  ],
  [
    / (?:resolv|connect)/i,
    "cannot be reached",
    "check its URL, and this machine's network, http_proxy and no_proxy",
  ],
  [
    /is not signed|NO_PUBKEY|Missing key/,
    "is not signed with a known key",
    "set mirrors.keyring to the mirror's key",
  ],
  [
    /does not have a Release file|repomd\.xml|Packages\S* +(?:404|File not found|Failed to stat)/,
    "lacks a package list of this distribution",
    "check that it is the top of the archive, and has this release, its components and this architecture",
  ],
];

const missingPackage =
  /(?:Unable to locate package|No match for argument:|nothing provides) (\S+)|Package '(\S+)' has no installation candidate|Depends: (\S+).* but it is not installable/;

/** Explains the output of a failed build if a mirror is the cause. */
export function mirrorFailure(
  lines: readonly string[],
  used: readonly PlacedMirror[],
): MirrorFailure | undefined {
  if (machineProblemHint(lines) !== undefined) return undefined;
  // apt shortens file:/// to file:/, and decodes the path. A guessed mirror is last, because its URL can be the same as another.
  const mirrorIn = (line: string): PlacedMirror | undefined =>
    used.find(({ url, location }) =>
      [url.replace(/^\w+:\/\//, ""), location].some(
        (text) => line.includes(`${text}/`) || line.includes(`${text} `),
      ),
    );
  for (const [pattern, problem, hint] of aboutMirror) {
    for (const line of lines.filter((each) => /^\s*(?:[EW]: |Error|- |\[MIRROR\]|>>>)/.test(each))) {
      const [match, mirror] = [pattern.exec(line), mirrorIn(line)];
      if (match !== null && mirror !== undefined)
        return { cause: `the mirror ${mirror.location} ${problem} ${unescape(match[1] ?? "")}`.trim(), hint };
    }
  }
  const name = missingPackage.exec(lines.join("\n"))?.slice(1).find(Boolean);
  if (name === undefined || used[0] === undefined) return undefined;
  return {
    cause: `the mirror ${used[0].location} lacks the package ${name}`,
    hint: "check the package's name and component, or add it to the mirror",
  };
}
