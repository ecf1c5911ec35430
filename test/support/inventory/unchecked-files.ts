import type { Settings } from "../../../server/state/model/settings/settings.ts";
import type { Core } from "../../../server/wiring/core.ts";

/** Stores a group with files that no check has seen, as an earlier release may have left them. */
export function storeUnchecked(
  { inventory }: Core,
  name: string,
  files: NonNullable<Settings["files"]>,
): Promise<void> {
  return inventory.exclusive(({ directory }) => {
    const after = { name, kernelArguments: [], settings: { files } };
    const savedGroups = [{ before: directory.group(name), after }];
    return inventory.commit({ savedGroups }, [], { user: "root", command: "set-group" });
  });
}
