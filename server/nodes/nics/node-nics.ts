import { isDeepStrictEqual } from "node:util";
import type { Hardware, NodeProblem } from "../../../common/contract.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";
import { type OverlayFile, textFile } from "../overlay/files/overlay-file.ts";
import {
  afterReport,
  assumedRecord,
  emptyRecord,
  forBoot,
  initrdText,
  type NicRecord,
  type Offer,
  offersIn,
  pciNics,
  placeText,
  type Selection,
  withAccepted,
  wrongNics,
} from "./record.ts";

type Deps = {
  config: Pick<Config, "nicNumbering">;
  directory: Directory;
  nodeTables: NodeTables;
  tracker: Pick<Tracker, "hardwareOf" | "reportOf">;
  retryLog: Log;
};

/** Remembers the NIC of each interface that is selected by position, so that a dead or added NIC does not shift the others. */
export class NodeNics {
  readonly #deps: Deps;
  readonly #records: NodeTable<NicRecord>;
  /** Holds the interfaces that a loader has fetched. The settings may change before that boot starts. */
  readonly #fetched = new Map<number, readonly Selection[]>();

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#records = deps.nodeTables.declare("node_nics", {
      keptOnRemoval: "machine",
      delayed: { delayMs: 1000, log: deps.retryLog, failure: "cannot save the NICs of nodes" },
      onRemoval: (nodeId) => this.#fetched.delete(nodeId),
    });
  }

  /** Returns the record as a file for the initrd. It is not part of the rendered overlay, because its changes need no reboot. */
  async filesFor(node: ClusterNode): Promise<OverlayFile[]> {
    const { config, tracker, retryLog } = this.#deps;
    const selections = this.#selectionsOf(node);
    this.#fetched.set(node.id, selections);
    if (selections.length === 0) return [];
    if (!this.#records.has(node.id)) {
      // The node may have been off since the upgrade. A damaged report must not keep it from booting.
      try {
        const hardware = (await tracker.hardwareOf([node.id])).get(node.id);
        if (hardware !== undefined) this.reported(node, hardware);
      } catch (error) {
        retryLog.error({ error: messageOf(error) }, "cannot read the last hardware report of a node");
      }
    }
    const text = initrdText(forBoot(this.#recordOf(node), selections), config.nicNumbering ?? "pci");
    return [{ ...textFile("/provision/network/nics", text), place: "initrd" }];
  }

  /** Records that a new system starts on the node. Its reports use the interface names of this boot. */
  boots(node: ClusterNode): void {
    const selections = this.#fetched.get(node.id) ?? this.#selectionsOf(node);
    this.#fetched.delete(node.id);
    // An empty record is stored too, because a node without one counts as having booted under an earlier release.
    this.#set(node, selections.length === 0 ? emptyRecord : forBoot(this.#recordOf(node), selections));
  }

  reported(node: ClusterNode, hardware: Hardware): void {
    const [record, nics] = [this.#records.get(node.id), pciNics(hardware.nics)];
    if (record?.assignments.length === 0) return;
    this.#set(
      node,
      record ? afterReport(record, nics, node.macs) : assumedRecord(this.#selectionsOf(node), nics),
    );
  }

  problemsOf(node: ClusterNode): NodeProblem[] {
    return wrongNics(this.#recordOf(node));
  }

  /** Returns what `accept` would accept for a node. */
  changesOf(node: ClusterNode): NodeProblem[] {
    return this.#offersOf(node).map(({ name, nic }) => ({
      kind: "nic",
      subject: name,
      message: `uses the NIC ${nic.mac} (${placeText(nic)}) from the next boot on`,
    }));
  }

  /** Assigns the NICs that are in doubt to their interfaces. Resolves when that is on disk. */
  async accept(nodes: readonly ClusterNode[]): Promise<void> {
    const changes = nodes
      .map((node) => ({ node, offers: this.#offersOf(node) }))
      .filter(({ offers }) => offers.length > 0);
    if (changes.length === 0) return;
    await this.#records.flush();
    await this.#records.write(
      changes.map(({ node, offers }) => [node.id, withAccepted(this.#recordOf(node), offers)]),
    );
    // A report may have arrived during the write.
    for (const { node, offers } of changes) this.#set(node, withAccepted(this.#recordOf(node), offers));
  }

  #offersOf(node: ClusterNode): Offer[] {
    const { problems = [] } = this.#deps.tracker.reportOf(node) ?? {};
    return offersIn(this.#recordOf(node), problems);
  }

  #selectionsOf(node: ClusterNode): Selection[] {
    const { interfaces = {} } = effectiveSettings(node, this.#deps.directory);
    return Object.entries(interfaces).flatMap(([name, { mac, pci, card, port }]) => {
      const words = pci === undefined ? ["card", card, port] : ["pci", pci.toLowerCase(), port];
      return mac === undefined ? [{ name, selector: words.join(" ").trim() }] : [];
    });
  }

  #recordOf({ id }: ClusterNode): NicRecord {
    return this.#records.get(id) ?? emptyRecord;
  }

  #set({ id }: ClusterNode, record: NicRecord | undefined): void {
    if (!isDeepStrictEqual(record, this.#records.get(id))) this.#records.set(id, record);
  }
}
