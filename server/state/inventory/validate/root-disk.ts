import { rootDiskCandidates, rootDiskError } from "../../model/settings/root-disk.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { entryOf, type Report } from "./report.ts";

/** Checks that a node with `root=disk` has exactly one place for its root files. */
export function checkRootDisk(settings: EffectiveSettings, report: Report): void {
  const { root, rootDisk, filesystems } = settings;
  if (root !== "disk") return;
  if (rootDisk !== undefined) {
    const filesystem = entryOf(filesystems, rootDisk);
    const error = filesystem === undefined ? "is not defined under filesystems" : rootDiskError(filesystem);
    if (error !== undefined)
      report(
        ["rootDisk"],
        `${rootDisk} ${error}; root=disk needs a writable ext4 file system on a single disk`,
      );
    return;
  }
  const candidates = rootDiskCandidates(settings);
  if (candidates.length === 0)
    report(
      ["root"],
      "root=disk needs a writable ext4 file system on a single disk; add one, for example with disks.ssd.bus=nvme, filesystems./scratch.on=disk:ssd and filesystems./scratch.type=ext4",
    );
  else if (candidates.length > 1)
    report(
      ["root"],
      `several file systems could hold the root file; set rootDisk to ${candidates.join(" or ")}`,
    );
}
