import { type FileCleanup, fileCleanupFile, hugePagesFile, limitsScript } from "../../../../common/limits.ts";
import { pathsOverlap } from "../../../../common/paths.ts";
import { mountsOf } from "../../../state/model/mounts.ts";
import { type Amount, parseAmount, reservedMemory } from "../../../state/model/settings/limits.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { holderFile } from "./job-unit.ts";
import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";
import type { OverlayInput } from "./view.ts";

/** The default shares add up to 90%, so that a job can still start when all three file systems are full. */
const ramDirectories = [
  { path: "/tmp", setting: "tmp", percent: 25 },
  { path: "/var/tmp", setting: "varTmp", percent: 10 },
  { path: "/dev/shm", setting: "shm", percent: 55 },
] as const;

/** Returns the files that keep users from exhausting a node's memory and processes. */
export function limitFiles(
  templates: Templates,
  { settings, exports = [], recovery }: Pick<OverlayInput, "settings" | "exports" | "recovery">,
): OverlayFile[] {
  const { limits = {} } = settings;
  if (!(limits.enabled ?? recovery?.limits ?? false)) return [];
  // A directory for which the administrator has configured a file system is not Provision's to size or to clean.
  const configured = [...Object.keys(settings.filesystems ?? {}), ...mountsOf(settings, exports).keys()];
  const directories = ramDirectories
    .filter(({ path }) => !configured.some((target) => pathsOverlap(target, path)))
    .map(({ path, setting, percent }): { path: string; size: Amount } => ({
      path,
      size: parseAmount(limits[setting] ?? "") ?? { kibibytes: 0, percent },
    }));
  const script = templates.render("limits", {
    script: limitsScript,
    holder: holderFile,
    hugePagesFile,
    reserved: reservedMemory(limits.reservedMemory),
    processes: limits.processes ?? 0,
    directories,
  });
  const cleanup: FileCleanup = {
    // On Debian and Ubuntu, every user can write to /run/lock, and thus fill it.
    directories: [...directories.map(({ path }) => path), "/run/lock"],
    keepSeconds: limits.keepFilesSeconds ?? 30,
  };
  return [
    { ...textFile(limitsScript, script), mode: 0o755 },
    symbolicLink("/usr/lib/systemd/system-generators/provision-limits", "../../provision/limits"),
    ...(limits.removeFiles === false ? [] : [textFile(fileCleanupFile, `${JSON.stringify(cleanup)}\n`)]),
  ];
}
