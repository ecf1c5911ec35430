import { systemClock } from "../../base/lib/clock.ts";
import { AppError, limitErrors } from "../../base/lib/errors.ts";
import { type InventoryView, noChange, type NodeUpdate } from "../../state/inventory/change.ts";
import { allFiles, diffNode } from "../../state/inventory/diff.ts";
import type { Inventory } from "../../state/inventory/inventory.ts";
import { validateChange } from "../../state/inventory/validate/change.ts";
import { matchLine } from "../../state/model/learned-machine.ts";
import { relayPortText } from "../../state/model/machine-identity.ts";
import { nodesOfRange } from "../../state/model/node-lookup.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { ChangeResult } from "../../state/model/responses/changes.ts";
import { type Author, firstBoot } from "../../state/store/history-store.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import type { Discovery } from "./create.ts";
import { type Match, type MatchFacts, matchMachines, needsConsent } from "./match.ts";

type Deps = MatchFacts & Discovery & { inventory: Inventory };

export type DiscoverRequest = { range?: string; apply?: boolean; replace?: boolean; dryRun?: boolean };

/** The ports of a node, as `sw1/Gi1/0/7`. `seen` has those on which its MAC addresses were last seen. `error` is why the plan cannot be compared. */
export type Cabling = {
  name: string;
  planned: string | undefined;
  seen: string[];
  isMiscabled: boolean;
  error?: string;
};

/** While unknown machines wait, the switches are read this often. */
const switchIntervalMs = 30_000;

/** Gives nodes the MAC addresses of the machines that their serial numbers and switch ports identify. */
export class DiscoveryUseCases {
  readonly #deps: Deps;
  #readAtMs = -Infinity;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Lists the matches of unknown machines and, with `apply`, stores them as one change of the inventory. */
  async discover(request: DiscoverRequest, author: Author, signal?: AbortSignal): Promise<ChangeResult> {
    const { directory, switches, inventory } = this.#deps;
    const { range, replace = false } = request;
    const dryRun = request.dryRun === true || request.apply !== true;
    const named =
      range === undefined ? undefined : new Set(nodesOfRange(range, directory).map(({ id }) => id));
    const isWanted = ({ node }: { node?: ClusterNode }): boolean =>
      named === undefined || (node !== undefined && named.has(node.id));
    await switches.read(signal);
    return inventory.exclusive(async (view) => {
      const { matches, mismatches } = matchMachines(this.#deps);
      const { accepted = [], held = [] } = Object.groupBy(matches.filter(isWanted), ({ kind }) =>
        replace || kind !== "replacement" ? "accepted" : "held",
      );
      const { updated, lines } = await this.#store(accepted, view, dryRun ? undefined : author);
      const failed = [...mismatches.filter(isWanted), ...held.map(needsConsent)].map(
        ({ node, macs, message }) => ({
          name: node?.name ?? macs.join(),
          message,
        }),
      );
      const unreported = switches
        .errors()
        .filter((error) => !failed.some(({ message }) => message === error));
      failed.push(...unreported.map((message) => ({ name: "switches", message })));
      const warnings = switches.warnings();
      return {
        dryRun,
        changed: updated.map(({ after }) => after.name),
        unchanged: [],
        failed: failed.map((each) => ({ ...each, reason: { code: "no-match" } })),
        lines: lines.length + failed.length === 0 ? ["no unknown machine matches a node"] : lines,
        ...(warnings.length === 0 ? {} : { warnings }),
        changes: updated.map(({ before, after }) => diffNode(before, after, allFiles)),
      };
    });
  }

  /** Stores the matches that need no administrator: a serial number of a node that has never had a machine. Call it repeatedly. */
  async learn(signal: AbortSignal): Promise<void> {
    const { directory, serialReports, switches, inventory } = this.#deps;
    const automatic = (): Match[] =>
      matchMachines(this.#deps).matches.filter(({ isSerial, kind }) => isSerial && kind === "first");
    if (!serialReports.takeListed()) return;
    // A node that is known only by its switch port could claim the same machine.
    const hasRival = directory
      .nodes()
      .some((node) => node.serial === undefined && node.macs.length === 0 && switches.hasPlan(node));
    const found = new Set(automatic().map(({ machine }) => machine.mac));
    if (found.size === 0) return;
    if (hasRival) await switches.read(signal);
    await inventory.exclusive((view) =>
      this.#store(
        automatic().filter(({ machine }) => found.has(machine.mac)),
        view,
        firstBoot,
      ),
    );
  }

  /** Reads the switches if an unknown machine has recently sent a request, or the last attempt has failed. Call it repeatedly. */
  async locate(signal: AbortSignal): Promise<void> {
    const { switches, tracker } = this.#deps;
    const elapsedMs = performance.now() - this.#readAtMs;
    if (elapsedMs < switchIntervalMs) return;
    const isRecent = ({ lastSeenMs }: { lastSeenMs: number }): boolean =>
      Math.abs(systemClock.nowMs() - lastSeenMs) < 2 * switchIntervalMs;
    if (switches.errors().length === 0 && !tracker.discovered().some(isRecent)) return;
    await switches.read(signal);
    this.#readAtMs = performance.now();
  }

  /** Reads the switches, and compares the port on which each node was last seen with its plan. */
  async cabling(nodes: readonly ClusterNode[], signal?: AbortSignal): Promise<Cabling[]> {
    const { switches } = this.#deps;
    if (!switches.isConfigured) return [];
    await switches.read(signal);
    return nodes.map((node): Cabling => {
      const port = switches.plannedPort(node);
      const seen = [...new Set(node.macs.flatMap((mac) => switches.lastSeen(mac) ?? []))];
      if (port === undefined) return { name: node.name, planned: undefined, seen, isMiscabled: false };
      if (port.error === undefined) {
        const isThere =
          seen.some((name) => port.names.includes(name)) || node.macs.some((mac) => port.macs.has(mac));
        const cabling = {
          name: node.name,
          planned: port.name,
          seen,
          isMiscabled: seen.length > 0 && !isThere,
        };
        const aggregate = cabling.isMiscabled
          ? seen.find((name) => switches.hasUnknownMembers(name))
          : undefined;
        if (aggregate === undefined) return cabling;
        const error = `the node is on ${aggregate}, whose member ports the switch does not report`;
        return { ...cabling, isMiscabled: false, error };
      }
      return {
        name: node.name,
        planned: node.relayPort && relayPortText(node.relayPort),
        seen,
        isMiscabled: false,
        error: port.error,
      };
    });
  }

  /** Validates matches, and commits them if there is an `author`. Call it inside `exclusive`. */
  async #store(
    matches: readonly Match[],
    view: InventoryView,
    author: Author | undefined,
  ): Promise<{ updated: NodeUpdate[]; lines: string[] }> {
    const { inventory } = this.#deps;
    const sorted = matches.toSorted((one, other) => naturalOrder(one.node.name, other.node.name));
    const updated = sorted.map((match) => ({ before: match.node, after: this.#nodeAfter(match) }));
    const lines = sorted.map(({ node, machine, rule, kind }, index) => {
      const serial = updated[index]?.after.serial;
      const former = [...node.macs, ...(serial === node.serial ? [] : [`serial number ${node.serial}`])];
      return matchLine(node.name, machine.mac, rule, kind === "replacement" ? former : []);
    });
    const errors = validateChange({ ...noChange, updated }, view);
    if (errors.length > 0)
      throw new AppError("conflict", "the matches would make the inventory invalid", {
        errors: limitErrors(errors),
      });
    if (author !== undefined && updated.length > 0) await inventory.commit({ updated }, lines, author);
    return { updated, lines };
  }

  #nodeAfter({ node, machine, kind }: Match): ClusterNode {
    if (kind !== "replacement") return { ...node, macs: [...node.macs, machine.mac] };
    // Any identifier of the former machine would still let it boot as the node.
    const { serial, uuid: _uuid, clientIds: _ids, ...rest } = node;
    const reported = serial === undefined ? undefined : this.#deps.serialReports.of(machine.mac)?.serial;
    return { ...rest, macs: [machine.mac], ...(reported === undefined ? {} : { serial: reported }) };
  }
}
