import {
  addNodesFromFlags,
  flagResponse,
  saveGroupFromFlags,
  storedErrors,
  updateNodesFromFlags,
  withFlagWording,
} from "../../../server/cli/inventory-flags.ts";
import type {
  AddNodesText,
  GroupText,
  UpdateNodesText,
} from "../../../server/state/inventory/request-text.ts";
import type { Described } from "../../../server/state/inventory/former.ts";
import { inventoryErrors, type Proposed } from "../../../server/state/inventory/validate/inventory.ts";
import type { ValidationError } from "../../../server/base/lib/errors.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../server/base/lib/mac.ts";
import type { RemoveGroupRequest, RemoveNodesRequest } from "../../../server/state/model/change-requests.ts";
import type { RollbackRequest } from "../../../server/state/model/requests.ts";
import { ClusterUseCases } from "../../../server/admin/use-cases/cluster.ts";
import { GroupUseCases } from "../../../server/admin/use-cases/groups.ts";
import { NodeUseCases } from "../../../server/admin/use-cases/nodes.ts";
import type { UseCases } from "../../../server/admin/use-cases/use-cases.ts";
import { type Author, type HistoryLimits, HistoryStore } from "../../../server/state/store/history-store.ts";
import { Inventory } from "../../../server/state/inventory/inventory.ts";
import { type Database, openDatabase } from "../../../server/state/store/database.ts";
import { LiveDirectory } from "../../../server/state/inventory/live-directory.ts";
import type { Site } from "../../../server/state/inventory/change.ts";
import { NodeTables } from "../../../server/state/store/node-tables.ts";
import { RemovedMachines } from "../../../server/state/store/removed-machines.ts";
import { NodeStore } from "../../../server/state/store/node-store.ts";
import type { DiscoveredMachine, SshHostKey } from "../../../server/state/model/node.ts";
import type { TrialRenderings } from "../../../server/nodes/overlay/trial-renderings.ts";
import { changeRules } from "../../../server/admin/change-rules/rules.ts";
import { SitePlanner } from "../../../server/admin/site-plan/site-planner.ts";

export const testSite: Site = {
  dhcp: { mode: "server" },
  networks: [
    {
      subnet: { base: "10.0.1.0" as Ipv4, bits: 24 },
      wire: "eth1",
      pools: [{ from: "10.0.1.200" as Ipv4, to: "10.0.1.250" as Ipv4 }],
    },
  ],
  address: "10.0.1.1" as Ipv4,
};

export const testAuthor: Author = { user: "unknown", command: "unknown" };

type InventoryUseCases = Pick<UseCases, "nodes" | "groups" | "cluster">;
type TestInventory = ReturnType<typeof inventoryCommands> & Pick<Inventory, "describe">;

/** Calls the services through the flag adapter, so that tests write values and read errors as on the command line. */
export function inventoryCommands({ nodes, groups, cluster }: InventoryUseCases) {
  return {
    addNodes: (flags: AddNodesText, by = testAuthor) =>
      addNodesFromFlags(flags, (request) => nodes.add(request, by)),
    setNodes: (flags: UpdateNodesText, by = testAuthor) =>
      updateNodesFromFlags(flags, (request) => nodes.update(request, by)),
    removeNodes: (request: RemoveNodesRequest, by = testAuthor) => flagResponse(nodes.remove(request, by)),
    addGroup: (flags: GroupText, by = testAuthor) =>
      saveGroupFromFlags(flags, (request) => groups.add(request, by)),
    setGroup: (flags: GroupText, by = testAuthor) =>
      saveGroupFromFlags(flags, (request) => groups.update(request, by)),
    removeGroup: (request: RemoveGroupRequest, by = testAuthor) => flagResponse(groups.remove(request, by)),
    errors: async () => storedErrors(await cluster.check()),
    plan: (desired: Described) => withFlagWording(cluster.plan(desired)),
    apply: (desired: Described, options: Omit<RollbackRequest, "to">, by = testAuthor) =>
      withFlagWording(cluster.apply(desired, options, by)),
    rollback: (request: RollbackRequest, by = testAuthor) => withFlagWording(cluster.rollback(request, by)),
  };
}

/** An inventory on a real database in `directory`. */
export async function openInventory(
  stateDirectory: string,
  options: {
    discovered?: DiscoveredMachine[];
    up?: string[];
    images?: string[];
    site?: Site;
    makeSshHostKey?: () => SshHostKey;
    historyLimits?: HistoryLimits;
    renderErrors?: TrialRenderings["errors"];
  } = {},
): Promise<{
  inventory: TestInventory;
  useCases: InventoryUseCases;
  directory: LiveDirectory;
  database: Database;
  /** No table is declared yet. */
  nodeTables: NodeTables;
}> {
  const database = await openDatabase(stateDirectory);
  const directory = new LiveDirectory();
  let made = 0;
  const history = new HistoryStore(database, options.historyLimits);
  const nodeTables = new NodeTables(database);
  const removedMachines = new RemovedMachines(database, nodeTables);
  const errors = options.renderErrors ?? (async () => []);
  const nodeFiles = {
    trials: { errors, dependentNodes: () => [] },
    siteFilesAt: () => [],
    changedBy: async () => [],
  };
  const inventory = new Inventory({
    store: new NodeStore(database),
    removedMachines,
    directory,
    history,
    rules: changeRules({ nodeFiles, history }),
    storedFileErrors: (nodes) => errors(nodes, directory),
    view: () => ({
      directory,
      isUp: (node) => options.up?.includes(node.name) === true,
      site: options.site ?? testSite,
      hasImage: (reference) => (options.images ?? ["debian-13"]).includes(reference),
      discovered: options.discovered ?? [],
      nowMs: 1000,
      removedMachines,
      makeMachineId: () => (made += 1).toString(16).padStart(32, "0"),
      makeSshHostKey:
        options.makeSshHostKey ??
        (() => ({ privateKey: `private ${made}`, publicKey: `ssh-ed25519 AAAA${made}` })),
    }),
  });
  try {
    await inventory.load();
  } catch (error) {
    await database.close();
    throw error;
  }
  const useCases = {
    nodes: new NodeUseCases({ inventory }),
    groups: new GroupUseCases({ inventory }),
    cluster: new ClusterUseCases({
      inventory,
      history,
      sitePlanner: new SitePlanner({
        directory,
        inventory,
        config: { file: `${stateDirectory}/provision.yaml` },
        hooks: [],
      }),
    }),
  };
  const commands = { ...inventoryCommands(useCases), describe: () => inventory.describe() };
  return { inventory: commands, useCases, directory, database, nodeTables };
}

export function discoveredMachine(mac: string, firstSeenMs: number): DiscoveredMachine {
  return { mac: mac as Mac, firstSeenMs, lastSeenMs: firstSeenMs };
}

/** Returns the errors in the groups and the effective settings of an inventory. */
export function validateInventory(proposed: Proposed): ValidationError[] {
  return inventoryErrors(proposed);
}
