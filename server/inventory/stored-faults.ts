import { summarizeErrors } from "../model/inventory-errors.ts";
import { inventoryFaults } from "./validate/inventory.ts";
import { AppError, type ValidationError } from "../lib/errors.ts";
import { inSlices } from "../lib/steps.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { InventoryParts } from "./inventory.ts";
import { LiveDirectory } from "./live-directory.ts";

/**
 * What is wrong with settings that were right when they were set: the configuration is another now, or the templates are. It keeps nothing from
 * serving, as what is wrong is left out. Packets are answered meanwhile.
 */
export async function storedFaults({
  directory,
  view,
  renderFaults,
}: Pick<InventoryParts, "directory" | "view" | "renderFaults">): Promise<readonly ValidationError[]> {
  const { site } = view();
  const [groups, nodes, { lineage }] = [directory.groups(), directory.nodes(), directory];
  const found = await inSlices(inventoryFaults({ groups, nodes, site, lineage }));
  const rendered = nodes.filter((node) => hasTemplates(effectiveSettings(node, directory)));
  return summarizeErrors([...found, ...(await renderFaults(rendered, directory))]);
}

/**
 * Makes the files of the administrator's templates of every node that a change touches: what cannot be rendered must not be found out by a node that
 * boots. @throws AppError("invalid") with file, line and variable
 */
export async function checkTemplates(
  { nodes = [], groups = [] }: { nodes?: readonly ClusterNode[]; groups?: readonly Group[] },
  { directory, renderFaults }: Pick<InventoryParts, "directory" | "renderFaults">,
): Promise<void> {
  const all = [...directory.groups(), ...groups];
  if (![...all, ...nodes].some(({ settings }) => hasTemplates(settings))) return;
  const proposed = new LiveDirectory();
  proposed.applyGroups(all);
  proposed.apply(directory.nodes());
  proposed.apply(nodes);
  const ids = new Set(nodes.map(({ id }) => id));
  const names = new Set(groups.map(({ name }) => name));
  const touched = proposed
    .nodes()
    .filter(
      (node) => ids.has(node.id) || proposed.lineage(node.groups).some(({ group }) => names.has(group.name)),
    )
    .filter((node) => hasTemplates(effectiveSettings(node, proposed)));
  const faults = summarizeErrors(await renderFaults(touched, proposed));
  if (faults.length > 0)
    throw new AppError("invalid", "files of nodes cannot be made of their templates", { faults });
}

function hasTemplates(settings: Settings | undefined): boolean {
  return Object.values(settings?.files ?? {}).some((file) => file?.template !== undefined);
}
