import { earlierRuntimePlace, runtimePlace } from "../../../state/model/image-system.ts";
import { agentCpusFile } from "../../../../common/agent-cpus.ts";
import { taskProgram } from "../../../../common/tasks.ts";
import { healthChecksFile } from "../../../../common/health-checks.ts";
import { hostKeyFile, knownHostsFile } from "../../../../common/secrets.ts";
import type { Rope } from "../../../base/lib/rope.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { bondFiles } from "./bonds.ts";
import { ClusterFiles } from "./cluster-files.ts";
import { rows } from "./generated-files.ts";
import { type CpioEntry, newcArchive } from "../../../base/lib/cpio.ts";
import { headServerFiles } from "./head-servers.ts";
import { jobFileProtection } from "./job-files.ts";
import { withKeptIncludes } from "./kept-includes.ts";
import { jobUnitFiles } from "./job-unit.ts";
import { limitFiles } from "./limits.ts";
import { withBothHostKeys } from "./known-hosts.ts";
import { libraryCacheFiles } from "./library-cache.ts";
import { lockedMemoryFiles } from "./locked-memory.ts";
import { logDiskFiles } from "./log-disk.ts";
import { mountPointFiles } from "./mount-points.ts";
import { nfsClientFiles } from "./nfs-client.ts";
import { enablingLink, type OverlayFile, publicFile, symbolicLink, textFile } from "./overlay-file.ts";
import { checkLinks, ownersList, ownFiles } from "./custom-files.ts";
import { nodeNetworkFiles, tlsFiles } from "./public-part.ts";
import { readinessFiles } from "./readiness.ts";
import { rootDiskFiles } from "./root-disk.ts";
import { rootPasswordFiles } from "./root-password.ts";
import { runtimeDirectoryFiles } from "./runtime-directories.ts";
import { shutdownFiles } from "./shutdown.ts";
import { sshdFiles, withSshdReload } from "./sshd.ts";
import { withImageRanges } from "./subordinate-ids.ts";
import { nodeView, type OverlayInput } from "./view.ts";
import { watchdogFiles } from "./watchdog.ts";
import { withHostNames } from "./host-names.ts";

/** The directory of the archive whose contents the initrd copies onto the root. */
const rootInArchive = "/provision/root";

/** Directories that are not 0755. Those that the image has keep its modes. */
const directoryModes: readonly { path: string; mode: number }[] = [
  { path: "/provision", mode: 0o700 },
  { path: `${rootInArchive}/root`, mode: 0o700 },
  { path: `${rootInArchive}/root/.ssh`, mode: 0o700 },
];

/** Renders all files of a node's overlay. Only the files that are the same on every node are cached. */
export function overlayFiles(
  templates: Templates,
  input: OverlayInput,
  cluster: ClusterFiles = new ClusterFiles(),
): readonly OverlayFile[] {
  const view = nodeView(input, cluster.errors(input.nodes));
  const rendered = rows
    .filter(({ when }) => when?.(view, input) ?? true)
    .map((row): OverlayFile => {
      const { path, template, secret = false, mode = secret ? 0o600 : 0o644 } = row;
      const content =
        row.common === true
          ? cluster.content(templates, template, view, input)
          : Buffer.from(templates.render(template, view));
      const { live } = row;
      return {
        place: "root",
        path,
        mode,
        content: path === knownHostsFile ? withBothHostKeys(content, input.hostKeyChanges) : content,
        secret,
        ...(live && { live }),
      };
    });
  const { agentCpus } = input.settings;
  const siteFiles = ownFiles(input.settings, view, input.ownTemplates, undefined, input.rendered).map(
    (file) => withSshdReload(file, input),
  );
  const made: OverlayFile[] = [
    ...rendered,
    ...sshdFiles(templates, input, siteFiles),
    ...rootPasswordFiles(input),
    ...tlsFiles(templates, input),
    ...nodeNetworkFiles(templates, input),
    ...bondFiles(input),
    ...hostKeyFiles(input),
    publicFile("/usr/lib/provision/agent.mjs", input.programs.agent),
    publicFile("/usr/lib/provision/migration.mjs", input.programs.migration),
    publicFile(taskProgram, input.programs.hardware),
    publicFile("/usr/lib/provision/mon.mjs", input.programs.mon),
    command("/usr/bin/mon", "/usr/lib/provision/mon.mjs"),
    ...(input.programs.mexec === undefined ? [] : nativeFiles(input.programs.mexec)),
    ...jobUnitFiles,
    // PAM logs an error at every login if the image has no locale. This creates the file only if it is missing.
    textFile("/usr/lib/tmpfiles.d/provision-locale.conf", "f /etc/locale.conf - - - - LANG=C.UTF-8\\n\n"),
    ...localeFiles(input.settings),
    ...nfsClientFiles(templates, view),
    ...mountPointFiles,
    ...shutdownFiles,
    ...watchdogFiles,
    ...limitFiles(templates, input),
    ...lockedMemoryFiles,
    ...(agentCpus === undefined ? [] : [textFile(agentCpusFile, `${agentCpus}\n`)]),
    ...(input.accounts === true ? runtimeDirectoryFiles : []),
    ...libraryCacheFiles(siteFiles, view),
    ...healthCheckFiles(input.settings),
    ...readinessFiles(input),
    ...jobFileProtection,
    ...rootDiskFiles(templates, input),
    ...logDiskFiles(input.settings),
    ...headServerFiles(templates, input.headServers ?? {}, input.image?.system),
    ...(input.storage === undefined
      ? []
      : [
          publicFile(
            "/etc/provision/storage.json",
            Buffer.from(`${JSON.stringify(input.storage, undefined, 2)}\n`),
          ),
          publicFile("/usr/lib/provision/storage.mjs", input.programs.storage),
        ]),
  ];
  const { services = {} } = input.settings;
  const contributed = (input.contributed ?? []).filter(({ starts = "" }) => !Object.hasOwn(services, starts));
  // A running node could not go back to a generated file that only a boot installs, so a file that replaces one waits for a boot too.
  const bootOnly = new Set(made.filter(({ live }) => live !== true).map(({ path }) => path));
  const own = [
    ...withImageRanges(contributed, input.image?.root),
    ...siteFiles.map((file) => withKeptIncludes(file, made)),
  ].map(({ live: _live, ...file }): OverlayFile =>
    bootOnly.has(file.path) ? file : { ...file, live: true },
  );
  // Later entries win: custom files override generated ones, and a masked unit overrides both.
  const all = [...made, ...own, ...unitLinks(services)].map((file) => withHostNames(file, input.settings));
  const files = [...new Map(all.map((file) => [`${file.place} ${file.path}`, file])).values()];
  checkLinks(input.settings, files);
  return [...files, ...ownersList(files)];
}

/** systemd and Enterprise Linux read the first file. PAM on Debian and Ubuntu reads the second, which only newer releases link to it. */
function localeFiles({ locale }: OverlayInput["settings"]): OverlayFile[] {
  if (locale === undefined) return [];
  return [
    { ...textFile("/etc/locale.conf", `LANG=${locale}\n`), live: true },
    { ...symbolicLink("/etc/default/locale", "../locale.conf"), live: true },
  ];
}

/** Only root can read the file, because a command may name an internal server. */
function healthCheckFiles({ healthChecks }: OverlayInput["settings"]): OverlayFile[] {
  if (healthChecks === undefined) return [];
  const text = `${JSON.stringify(healthChecks, undefined, 2)}\n`;
  return [{ ...textFile(healthChecksFile, text), mode: 0o600, live: true }];
}

/** The files are live, so that a running node can get a new key. Both name the same unit, so that they are replaced together. */
function hostKeyFiles({ sshHostKey, image }: OverlayInput): OverlayFile[] {
  const live = { live: true, ...(image?.system?.ssh !== false && { reload: "sshd.service" }) } as const;
  return [
    { ...textFile(hostKeyFile, `${sshHostKey.privateKey.trimEnd()}\n`), mode: 0o600, secret: true, ...live },
    { ...textFile(`${hostKeyFile}.pub`, `${sshHostKey.publicKey.trimEnd()}\n`), ...live },
  ];
}

/**
 * Off is what systemctl(1) calls masked: nothing starts it. What is on is wanted by the system as a whole; where the image has it masked, the
 * initrd takes that away.
 */
function unitLinks(services: Readonly<Record<string, "on" | "off">>): OverlayFile[] {
  return Object.entries(services).map(([unit, state]) =>
    state === "off" ? symbolicLink(`/etc/systemd/system/${unit}`, "/dev/null") : enablingLink(unit),
  );
}

/** The program that is mexec, mps and mkill, by whichever name it is called, and mexecd for the agent. */
const nativeFile = "/usr/lib/provision/mexec";
const nativeNames = ["mexec", "mps", "mkill", "mpmake", "mpcc"];

function nativeFiles(program: Uint8Array): OverlayFile[] {
  return [
    { ...publicFile(nativeFile, program), mode: 0o755 },
    ...nativeNames.map((name) => symbolicLink(`/usr/bin/${name}`, nativeFile)),
    // The shell of mpmake's recipes, which make has to know by the name `sh`.
    symbolicLink("/usr/lib/provision/mpmake/sh", nativeFile),
  ];
}

/** Node takes a file for a module by its name's end, so a command is a script that names it. */
function command(path: string, program: string): OverlayFile {
  const script = `#!/bin/sh
node=${runtimePlace}
[ -x $node ] || node=${earlierRuntimePlace}
exec $node ${program} "$@"
`;
  return { ...publicFile(path, Buffer.from(script)), mode: 0o755 };
}

/** Packs the files as a cpio archive, which the kernel or the initrd unpacks over the image's initrd. */
export function overlayArchive(files: readonly OverlayFile[]): Rope {
  const entries: CpioEntry[] = files.map(({ place, path: name, mode, content, link }) => {
    const path = place === "root" ? rootInArchive + name : name;
    return link === undefined
      ? { kind: "file", path, mode, content }
      : { kind: "symlink", path, target: link };
  });
  const used = directoryModes.filter(({ path }) =>
    entries.some((entry) => entry.path.startsWith(`${path}/`)),
  );
  return newcArchive([
    ...used.map((directory) => ({ kind: "directory" as const, ...directory })),
    ...entries,
  ]);
}
