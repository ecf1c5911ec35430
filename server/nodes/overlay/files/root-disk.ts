import { diskRootFile, rootDiskOf } from "../../../state/model/settings/root-disk.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { type OverlayFile, textFile } from "./overlay-file.ts";
import type { OverlayInput } from "./view.ts";

/** Returns the file from which the initrd learns where the copy of the root file is (disk-root.sh), if the node has `root=disk`. */
export function rootDiskFiles(
  templates: Templates,
  { settings, storage, image }: OverlayInput,
): OverlayFile[] {
  const target = rootDiskOf(settings);
  const file = image && diskRootFile(image);
  if (target === undefined || storage === undefined || file === undefined) return [];
  const text = templates.render("root-disk.env", {
    mark: storage.mark,
    target,
    options: storage.filesystems[target]?.options.join(",") ?? "",
    hash: file.rootHash,
    bytes: file.bytes,
    // A disk that is in use cannot be wiped.
    skip: storage.wipe === undefined ? "" : "it has a request to wipe disks",
  });
  return [{ ...textFile("/provision/root-disk.env", text), place: "initrd" }];
}
