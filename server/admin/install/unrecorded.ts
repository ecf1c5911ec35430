import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { type FileState, fileState, readState } from "./files.ts";
import {
  bashCompletionDirectory,
  commandNames,
  headFeature,
  linkDirectory,
  localUnit,
} from "./head-layout.ts";
import type { Session } from "./session.ts";
import type { SystemRoot } from "./system-root.ts";

// This migrates an installation without a manifest, which the first release made with a shell script. Otherwise its files would count as
// the administrator's: its commands would shadow those of the package, and an uninstall would leave its head enabled.

const marker = "# Written by Provision's scripts/install.";

const releasedUnit = `${marker}
[Unit]
Description=Provision head node
Wants=network-online.target
After=network-online.target

[Service]
ExecStart=/usr/local/bin/provision serve
Restart=on-failure
RestartSec=2
KillMode=process
TimeoutStopSec=60
# Jobs of other members get control groups of their own below the head's.
Delegate=yes

[Install]
WantedBy=multi-user.target
`;

/** Adds the files of such an installation to the manifest, so that they are updated or removed, not kept as originals. */
export function adoptUnrecordedFiles({ root, manifest }: Session): void {
  const paths = [
    ...commandNames.map((name) => `${linkDirectory}/${name}`),
    localUnit,
    `${bashCompletionDirectory}/provision`,
    `${bashCompletionDirectory}/mon`,
  ].filter((path) => !manifest.entries.some((entry) => entry.type === "file" && entry.path === path));
  for (const path of paths) {
    const written = root.exists(path) ? writtenState(root, path) : undefined;
    if (written !== undefined) manifest.add({ type: "file", feature: headFeature, path, written: [written] });
  }
}

/** Returns what the script wrote at `path`, or undefined if the file there is not from the script. */
function writtenState(root: SystemRoot, path: string): FileState | undefined {
  const state = readState(root.locate(path));
  if (typeof state !== "object") return undefined;
  if (state.type === "link") return isCheckoutLink(root, path, state.target) ? state : undefined;
  const text = Buffer.from(state.content, "base64").toString();
  if (!text.split("\n").includes(marker)) return undefined;
  if (path !== localUnit || withoutComments(text) === withoutComments(releasedUnit)) return state;
  return fileState(releasedUnit, state.mode);
}

/** The checkout may have been moved or deleted. A link into another project's `scripts` directory does not count. */
function isCheckoutLink(root: SystemRoot, path: string, target: string): boolean {
  if (dirname(path) !== linkDirectory || !target.startsWith("/")) return false;
  if (!target.endsWith(`/scripts${path.slice(linkDirectory.length)}`)) return false;
  const checkout = dirname(dirname(target));
  const packageFile = `${checkout}/package.json`;
  if (root.exists(packageFile))
    return /"name": "provision"/.test(readFileSync(root.follow(packageFile), "utf8"));
  if (root.exists(target)) return false;
  const sibling = readState(root.locate(`${linkDirectory}/mpmake`));
  const main = readState(root.locate(`${linkDirectory}/provision`));
  return [sibling, main].every(
    (link) =>
      typeof link === "object" && link.type === "link" && link.target.startsWith(`${checkout}/scripts/`),
  );
}

function withoutComments(text: string): string {
  return text.replaceAll(/^#.*\n/gm, "");
}
