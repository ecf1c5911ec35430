import type { ArrayWanted, FileSystemWanted, StorageConfig, WipeOrder } from "../../../../common/contract.ts";
import type { EffectiveSettings } from "../../../state/model/settings/settings.ts";

/** Nodes scrub their arrays at this time by default, because the distribution's own check is turned off. */
const monthly = "0 3 1 * *";

/**
 * Returns the storage configuration for a node's agent, or undefined if there is nothing to do. Incomplete arrays and
 * file systems are omitted rather than completed by guessing.
 */
export function storageConfig(
  { disks = {}, arrays = {}, filesystems = {} }: EffectiveSettings,
  { mark, owner, wipe }: { mark: string; owner?: string; wipe: WipeOrder | undefined },
): StorageConfig | undefined {
  const wantedArrays = Object.entries(arrays).flatMap(([name, array]): [string, ArrayWanted][] => {
    const { level, disks: members, spares = [], scrub = monthly, ...rest } = array;
    return level === undefined || members === undefined
      ? []
      : [
          [
            name,
            { ...rest, level, disks: members, spares, ...(level !== 0 && scrub !== "never" && { scrub }) },
          ],
        ];
  });
  const wantedFiles = Object.entries(filesystems).flatMap(([target, files]): [string, FileSystemWanted][] => {
    const { on, type, options = [], scratch = false, ...rest } = files;
    return on === undefined || type === undefined ? [] : [[target, { ...rest, on, type, options, scratch }]];
  });
  if (wantedArrays.length === 0 && wantedFiles.length === 0 && wipe === undefined) return undefined;
  return {
    mark,
    ...(owner === undefined ? {} : { owner }),
    disks,
    arrays: Object.fromEntries(wantedArrays),
    filesystems: Object.fromEntries(wantedFiles),
    ...(wipe === undefined ? {} : { wipe }),
  };
}
