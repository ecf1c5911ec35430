import type { UseCaseDeps } from "../admin/use-cases/deps.ts";
import type { NodeRecords } from "../state/inventory/inventory.ts";

type Deps = Pick<UseCaseDeps, "nodeTables" | "tracker" | "credentials">;

/** Connects the inventory to the nodes' records in memory. Phases and credentials have their own columns, so they are not declared tables. */
export function createNodeRecords({ nodeTables, tracker, credentials }: Deps): NodeRecords {
  return {
    flush: async () => {
      await tracker.flush();
      await nodeTables.flush();
    },
    lastBootOf: (node) => ({
      state: tracker.stateOf(node),
      boot: tracker.lastBootOf(node),
      image: tracker.bootFactsOf(node).image,
    }),
    prune: (removedIds) => nodeTables.prune(removedIds),
    restore: (node, kept) => {
      const { session, secret, isRevoked = false } = kept;
      nodeTables.restore(node, kept, isRevoked);
      if (session !== undefined) tracker.restore(node, session.lastBoot);
      if (secret !== undefined) credentials.restore({ ...secret, nodeId: node.id });
    },
  };
}
