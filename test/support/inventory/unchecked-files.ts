import { type Change, noChange } from "../../../server/state/inventory/change.ts";
import type { Inventory } from "../../../server/state/inventory/inventory.ts";
import type { Settings } from "../../../server/state/model/settings/settings.ts";
import type { Author } from "../../../server/state/store/history-store.ts";
import type { Core } from "../../../server/wiring/core.ts";

/** Stores a change as a rollback would, so that it may have what an earlier release accepted. */
export async function storeFormer(
  inventory: Inventory,
  change: Partial<Change>,
  lines: readonly string[],
  author: Author,
): Promise<void> {
  const plan = {
    change: { ...noChange, ...change },
    restores: true,
    reject: "cannot store the test's change",
    describe: () => ({ response: {}, lines, isEmpty: false }),
  };
  await inventory.change(() => plan, { force: true }, author);
}

/** Stores a group with files that today's rules would refuse, as an earlier release may have left them. */
export function storeUnchecked(
  { inventory, directory }: Core,
  name: string,
  files: NonNullable<Settings["files"]>,
): Promise<void> {
  const after = { name, kernelArguments: [], settings: { files } };
  const savedGroups = [{ before: directory.group(name), after }];
  return storeFormer(inventory, { savedGroups }, [], { user: "root", command: "set-group" });
}
