import { posix } from "node:path";
import { isWithin, pathsOverlap } from "../../../../common/paths.ts";
import { systemPlace } from "../../model/mount-points.ts";
import {
  exportedPaths,
  type ExportingConfig,
  headAlias,
  isMemoryType,
  isNfsType,
  mountsOf,
  mountType,
  parseNfsSource,
} from "../../model/mounts.ts";
import type { EffectiveSettings, NodeMount } from "../../model/settings/settings.ts";
import { below, entriesOf, entryOf, type Report } from "./report.ts";

/** The part of the head's configuration that mounts refer to. */
export type ExportingSite = ExportingConfig & { nfs?: { backend: string } };

/** Validates the `mounts` setting, also against the head's exports and the node's local file systems. */
export function checkMounts(settings: EffectiveSettings, site: ExportingSite, report: Report): void {
  const { exports = [] } = site;
  const local = Object.keys(settings.filesystems ?? {});
  const all = mountsOf(settings, exports);
  for (const [target] of entriesOf(settings.mounts)) {
    const mount = all.get(target);
    if (mount === undefined) continue;
    const own = below(report, ["mounts", target]);
    const reason = systemPlace(target);
    if (reason !== undefined) own([], `${target} cannot be used as a mount point: ${reason}`);
    const other = local.find((each) => pathsOverlap(each, target));
    if (other !== undefined) own([], `overlaps the local file system at ${other}; one would hide the other`);
    checkSource(mount, site, own);
    checkOptions(mount, own);
  }
  for (const { path, mountPoint } of exports) {
    if (mountPoint === undefined || entryOf(settings.mounts, mountPoint) !== undefined) continue;
    for (const target of local.filter((each) => each !== mountPoint && pathsOverlap(each, mountPoint))) {
      report(
        ["filesystems", target],
        `overlaps ${mountPoint}, where nodes mount the head's ${path}; choose another mount point, or set mounts.${mountPoint}.enabled to false`,
      );
    }
  }
}

function checkSource(mount: NodeMount, site: ExportingSite, report: Report): void {
  const { source } = mount;
  const type = mountType(mount);
  if (source === undefined) {
    if (!isMemoryType(type)) report([], "has no source; set source, for example to files.example.org:/data");
    return;
  }
  if (type === undefined)
    report([], `has no type, and ${source} is not an NFS source (HOST:/PATH); set type`);
  if (type === "swap") report(["type"], "swap is not mounted; configure it under filesystems");
  if (!isNfsType(type)) return;
  const nfs = parseNfsSource(source);
  if (nfs === undefined) report(["source"], `expected HOST:/PATH for NFS, got ${source}`);
  if (nfs?.host !== headAlias || site.nfs?.backend === "none") return;
  if (!exportedPaths(site).some((directory) => isWithin(directory, posix.normalize(nfs.path))))
    report(["source"], `the head does not export ${nfs.path}; add it to exports in the configuration`);
}

function checkOptions({ options = [] }: NodeMount, report: Report): void {
  for (const option of options) {
    if (/^(?:pass|password2?|secret)=/.test(option))
      report(
        ["options"],
        `${option.split("=")[0]} would be visible to all users in /etc/fstab; put it in a secret file and name that in the options`,
      );
    else if (option === "noauto")
      report(["options"], "noauto is not supported; set enabled to false instead");
    else if (option.startsWith("x-provision.")) report(["options"], `${option} is reserved for Provision`);
  }
}
