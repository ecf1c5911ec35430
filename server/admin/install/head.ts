import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { AppError } from "../../base/lib/errors.ts";
import { removeHint } from "../../base/os/system-packages.ts";
import { exportsFile } from "../../netboot/nfs/kernel.ts";
import { lookUpCommand } from "../../netboot/nfs/open-files.ts";
import { tuningFile } from "../../netboot/nfs/service-tuning.ts";
import { unitDirectory } from "../../paths.ts";
import { applyFeature, type Change, installedFeatures, undoFeature } from "./changes.ts";
import { readState } from "./files.ts";
import {
  bashCompletionDirectory,
  commandNames,
  headFeature,
  linkDirectory,
  localUnit,
  packagedCommand,
  packagedUnit,
  portUnitName,
  unitName,
} from "./head-layout.ts";
import { restoreArpSettings } from "./leftover-arp.ts";
import { removeLeftoverExports } from "./leftover-exports.ts";
import { removeLeftoverNat, removeManagementFirewall } from "./leftover-nat.ts";
import { discardPurgeList } from "./purge.ts";
import { applySysctls, disableUnit, enablePackagedUnit, reloadUnits } from "./unit.ts";
import type { Session } from "./session.ts";
import { isBelow } from "./system-root.ts";
import { adoptUnrecordedFiles } from "./unrecorded.ts";

/** The copy of Provision to install. The Debian package brings its own commands, completion and unit. */
export type Source =
  | { kind: "deb" }
  | {
      kind: "checkout" | "npm";
      /** Directory of the commands on this machine. */
      commandDirectory: string;
      completion: { bash: string; zsh: string; mon: string };
    };

/** The low number lets the administrator's settings override it. */
const sysctlFile = "/etc/sysctl.d/30-provision.conf";

const sysctlPrefixes = ["net.ipv4.neigh.default", "net.ipv6.neigh.default"];

const sysctlText = `# Written by provision install. To override a value, set it in a file whose name sorts later.
# The head needs a neighbour (ARP) entry for each node. By default, Linux drops packets above 1,024 entries.
${sysctlPrefixes.map((prefix) => `-${prefix}.gc_thresh2 = 131072\n-${prefix}.gc_thresh3 = 262144\n`).join("")}`;

const nfsDropIn = `${dirname(localUnit)}/nfs-server.service.d/provision.conf`;

const nfsDropInText = `# Written by provision install. The kernel accepts a node's handle of a moved file only after the file's path has been looked up.
[Service]
ExecStartPre=-/bin/sh -c '${lookUpCommand().args.at(-1)}'
`;

const recorderDropIn = `${dirname(localUnit)}/nfsdcld.service.d/provision.conf`;

const recorderDropInText = `# Written by provision install. NFS clients lose their locks unless nfsdcld answers within 1 s of the server's start.
[Unit]
# A daemon that outlives the server can loop on the closed pipe, and then misses that start.
PartOf=nfs-server.service

[Service]
# The daemon forks before it has opened its database and watches for the pipe.
ExecStartPost=-/usr/bin/timeout 30 /bin/sh -c 'until ls -l /proc/\${MAINPID}/fd | grep -q inotify; do sleep 0.1; done'
`;

const commonChanges: readonly Change[] = [
  { type: "group", name: "provision" },
  { type: "file", path: sysctlFile, content: sysctlText },
  // The head writes its exports and settings there while it uses the kernel's NFS server.
  { type: "directory", path: dirname(exportsFile) },
  { type: "directory", path: dirname(tuningFile) },
  { type: "file", path: nfsDropIn, content: nfsDropInText },
  { type: "file", path: recorderDropIn, content: recorderDropInText },
];

/** Installs the head, or updates an installation of any kind to this one. */
export async function installHead(session: Session, source: Source): Promise<void> {
  if (source.kind !== "deb" && session.root.exists(packagedUnit)) {
    throw new AppError(
      "conflict",
      "the system package of Provision is installed, and this copy would shadow it",
      {
        hint: `${removeHint()}, which keeps the data; then run this again`,
      },
    );
  }
  discardPurgeList(session);
  adoptUnrecordedFiles(session);
  if (source.kind === "deb") {
    await applyFeature(session, headFeature, [...commonChanges, ...linkForEditedUnit(session)]);
    enablePackagedUnit(session);
  } else {
    await applyFeature(session, headFeature, [...commonChanges, ...localChanges(session, source)]);
  }
  await applySysctls(session, sysctlPrefixes);
  await reloadUnits(session);
}

/** Disables the unit and undoes the changes of all features. Stop the unit first. */
export async function uninstallHead(session: Session, { purge }: { purge: boolean }): Promise<void> {
  const { root, manifest } = session;
  adoptUnrecordedFiles(session);
  const unit = manifest.entries.find((entry) => entry.type === "file" && entry.path === localUnit);
  // The link may enable the administrator's own unit, which stays or is about to be restored.
  const hasOwnUnit = unit?.type === "file" ? unit.original !== undefined : root.exists(localUnit);
  if (!hasOwnUnit) disableUnit(session);
  await removeLeftoverExports(session);
  await removeLeftoverNat(session);
  await removeManagementFirewall(session);
  restoreArpSettings(session);
  const others = installedFeatures(session).filter((feature) => feature !== headFeature);
  for (const feature of [...others.toReversed(), headFeature]) await undoFeature(session, feature, { purge });
  await reloadUnits(session);
}

function localChanges(session: Session, source: Exclude<Source, { kind: "deb" }>): Change[] {
  const { root } = session;
  const { commandDirectory, completion } = source;
  // An image builder has put the checkout into the tree.
  const directory = isBelow(commandDirectory, root.directory)
    ? commandDirectory.slice(root.directory.length)
    : commandDirectory;
  const links = commandNames
    .map(
      (name) => ({ type: "link", path: `${linkDirectory}/${name}`, target: `${directory}/${name}` }) as const,
    )
    .filter(({ path }) => source.kind !== "npm" || !isLinkOfNpm(session, path));
  const units = [unitName, portUnitName].map((name): Change => ({
    type: "file",
    path: `${dirname(localUnit)}/${name}`,
    content: readFileSync(`${unitDirectory}/${name}`, "utf8").replace(
      packagedCommand,
      `${linkDirectory}/provision`,
    ),
  }));
  return [
    ...links,
    ...units,
    { type: "file", path: `${bashCompletionDirectory}/provision`, content: completion.bash },
    { type: "file", path: `${bashCompletionDirectory}/mon`, content: completion.mon },
    { type: "file", path: "/usr/local/share/zsh/site-functions/_provision", content: completion.zsh },
  ];
}

/** With the prefix /usr/local, npm has created the links itself, and removes them with the package. */
function isLinkOfNpm({ root }: Session, path: string): boolean {
  const state = root.exists(path) ? readState(root.locate(path)) : undefined;
  return (
    typeof state === "object" &&
    state.type === "link" &&
    state.target.startsWith("../lib/node_modules/provision/")
  );
}

/** A local unit that the administrator has edited stays in effect, so the command that it starts must lead to the package. */
function linkForEditedUnit({ root, manifest }: Session): Change[] {
  const path = `${linkDirectory}/provision`;
  const unit = readState(root.locate(localUnit));
  if (typeof unit !== "object" || unit.type !== "file") return [];
  const entry = manifest.entries.find((each) => each.type === "file" && each.path === localUnit);
  const isAsWritten = entry?.type === "file" && entry.written.some((state) => isDeepStrictEqual(state, unit));
  if (isAsWritten || !Buffer.from(unit.content, "base64").includes(path)) return [];
  return [{ type: "link", path, target: packagedCommand }];
}
