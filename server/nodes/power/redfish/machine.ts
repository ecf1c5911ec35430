import { valueAt } from "./replies.ts";
import { distinct, keyOf, linksOf, type Resources } from "./resources.ts";

/** The resources that describe one machine. */
export type Machine = {
  /** The host, followed by its other boards, such as a GPU board. */
  systems: readonly unknown[];
  chassis: readonly unknown[];
  /** The links to the other hosts of the same BMC. */
  neighbors: readonly unknown[];
};

/** A BMC with more systems than this manages an enclosure of hosts. It is also the limit for chassis and managers. */
const maxResources = 8;

/** Finds the resources that belong to a host. */
export async function machineOf(host: unknown, resources: Resources): Promise<Machine> {
  const all = await resources.optional(async () => resources.members(await resources.root(), "Systems"));
  const links = all.length < 2 ? [] : all.filter((link) => keyOf(link) !== keyOf(host));
  const hasBios = (system: unknown): boolean => valueAt(system, "Bios") !== undefined;
  const others = hasBios(host) && links.length < maxResources ? await resources.followAll(links) : [];
  // A system without a BIOS is a board of the host, unless the BMC has several hosts that it could belong to.
  const boards = others.some(hasBios) ? [] : others;
  const systems = [host, ...boards];
  const chassis = distinct(systems.flatMap((system) => linksOf(system, "Chassis")));
  return {
    systems,
    chassis: await resources.followAll(chassis.slice(0, maxResources)),
    neighbors: boards.length > 0 ? [] : links,
  };
}

/** Returns the managers of a machine. If its systems name none, they are all the managers of the service. */
export async function managersOf({ systems }: Machine, resources: Resources): Promise<unknown[]> {
  const root = await resources.root();
  const named = distinct(systems.flatMap((system) => linksOf(system, "ManagedBy")));
  const links =
    named.length > 0 || valueAt(root, "Managers") === undefined
      ? named
      : await resources.optional(() => resources.members(root, "Managers"));
  return await resources.followAll(links.slice(0, maxResources));
}
