import { isDeepStrictEqual } from "node:util";
import { currentTag, parseReference } from "../../model/image-reference.ts";
import { inherited } from "../../model/inherited.ts";
import { lineagesOf } from "../../model/lineage.ts";
import type { ClusterNode } from "../../model/node.ts";
import type { RolloutFailure } from "../../model/responses/rollouts.ts";
import type { WaveNode } from "../../model/rollout.ts";
import type { UseCaseDeps } from "../deps.ts";

export type RollbackDeps = Pick<
  UseCaseDeps,
  "config" | "directory" | "inventory" | "history" | "bootStore" | "catalog"
>;

type Advice = RolloutFailure["rollback"];

/** Returns the commands that make a node boot what it booted before: the inventory of that time, and the same image version. */
export async function rollbackAdvice(
  deps: RollbackDeps,
  node: ClusterNode,
  before: WaveNode,
): Promise<Advice> {
  const { advice, reference } = await formerInventory(deps, node, before);
  return [...advice, ...imageAdvice(deps, node, reference, before.image)];
}

/** Returns the rollback of the inventory, if the node or its groups have changed, and the image that the node has after it. */
async function formerInventory(
  { config, directory, inventory, history, bootStore }: RollbackDeps,
  node: ClusterNode,
  { bootId }: WaveNode,
): Promise<{ advice: Advice; reference: string }> {
  const unchanged = { advice: [], reference: inherited("image", node, directory, config).value };
  const events = bootId === undefined ? [] : await bootStore.eventsOfBoot(bootId);
  const bootedMs = events.findLast(({ event }) => event.kind === "script")?.event.atMs;
  if (bootedMs === undefined) return unchanged;
  const groups = directory.lineage(node.groups).map(({ group }) => group);
  const first = await history.firstChangeOf(
    node.machineId,
    groups.map(({ name }) => name),
    bootedMs,
  );
  if (first === undefined) return unchanged;

  const former = await history.before(first - 1);
  const { id, sshPublicKey } = node;
  const formerNode = { ...(former.nodes.get(node.machineId) ?? node), id, sshPublicKey };
  const lineage = lineagesOf((name) =>
    former.groups.has(name) ? former.groups.get(name) : directory.group(name),
  );
  const formerGroups = lineage(formerNode.groups).map(({ group }) => group);
  // Later changes may already have undone the first.
  if (isDeepStrictEqual(stored([formerNode, formerGroups]), stored([node, groups]))) return unchanged;
  const last = inventory.changeNumber;
  const effect =
    first === last ? `undoes inventory change ${first}` : `undoes inventory changes ${first} to ${last}`;
  return {
    advice: [{ command: `provision rollback ${first - 1}`, effect }],
    reference: inherited("image", formerNode, { lineage }, config).value,
  };
}

/** Returns a value without its undefined fields, as the history stores it. */
function stored(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value));
}

/** Returns the command that makes `reference` lead to the version `previous` again. */
function imageAdvice({ catalog }: RollbackDeps, node: ClusterNode, reference: string, previous = ""): Advice {
  const image = catalog.find(previous);
  if (image === undefined) return [];
  const found = catalog.find(reference, image.architecture);
  if (found?.name === image.name && found.version === image.version) return [];
  const { name, version, tag = currentTag } = parseReference(reference) ?? {};
  if (name === image.name && version === undefined) {
    const command = `provision promote-image ${previous}${tag === currentTag ? "" : ` --tag ${tag}`}`;
    return [{ command, effect: `moves ${name}:${tag} back from ${found?.version ?? "no version"}` }];
  }
  // The inventory is as it was, so the default image in the configuration has changed.
  const effect = `overrides ${reference} for this node; to restore all nodes, set image in the configuration`;
  return [{ command: `provision set-node ${node.name} --image ${previous}`, effect }];
}
