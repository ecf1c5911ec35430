import { isDeepStrictEqual } from "node:util";
import type { Hardware } from "../../../common/contract.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "../../state/model/directory.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { BootHardware, InitrdRecord, SmallInitrd } from "../../state/model/small-initrd.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";
import { afterReport } from "./initrd-record.ts";
import type { Log } from "../../base/lib/log.ts";

export type NodeInitrdsDeps = {
  config: { smallInitrds?: boolean | undefined; kernelArguments: readonly string[] };
  directory: Directory;
  nodeTables: NodeTables;
  files: {
    ready: (image: ImageVersion, hardware: BootHardware) => SmallInitrd | undefined;
    get: (image: ImageVersion, hardware: BootHardware) => Promise<SmallInitrd | undefined>;
    byId: (id: string) => SmallInitrd | undefined;
  };
  log: Log;
};

/** The choice for a node's latest boot script. Without `hardware`, the boot gets the whole initrd. */
type Choice = {
  image: string;
  hardware: BootHardware | undefined;
  /** The small initrd that the script names in a rack cache. */
  cached?: SmallInitrd | undefined;
  note?: string;
};

/** These arguments load modules by name, whatever hardware the machine has. */
const loadsModules = /^(?:rd\.driver\.(?:pre|post)|(?:rd\.)?modules[-_]load)=/;

/**
 * Chooses between the whole initrd and a small one for each boot. A node without a driver for its NIC cannot report that, so the head
 * infers it: after a small initrd has started, every boot gets the whole one until the node has reported its hardware again.
 */
export class NodeInitrds {
  readonly #deps: NodeInitrdsDeps;
  readonly #choices = new Map<number, Choice>();
  readonly #records: NodeTable<InitrdRecord>;

  constructor(deps: NodeInitrdsDeps) {
    this.#deps = deps;
    this.#records = deps.nodeTables.declare("node_initrds", {
      keptOnRemoval: "session",
      delayed: { delayMs: 250, log: deps.log, failure: "cannot save the hardware for small initrds" },
      onRemoval: (nodeId) => this.#choices.delete(nodeId),
    });
  }

  /** Processes the hardware that a node's agent has reported. It is stored even while small initrds are off, so that it is never stale. */
  reported(node: ClusterNode, hardware: Hardware): void {
    this.#set(node, afterReport(this.#records.get(node.id), hardware, this.#choices.get(node.id)?.image));
  }

  /** Returns the small initrd of the node's next boot if it is ready, and otherwise starts to make it. */
  upcoming(node: ClusterNode, image: ImageVersion): SmallInitrd | undefined {
    const hardware = this.#hardwareFor(node, image);
    return hardware && this.#deps.files.ready(image, hardware);
  }

  /** Chooses the initrd of a new boot from the NIC `mac`. `isCached` returns true if the node's rack cache has a small initrd. */
  choose(node: ClusterNode, mac: Mac, image: ImageVersion, isCached: (small: SmallInitrd) => boolean): void {
    const record = this.#records.get(node.id);
    const choice: Choice = { image: referenceOf(image), hardware: this.#hardwareFor(node, image) };
    this.#choices.set(node.id, choice);
    if (record === undefined || choice.hardware === undefined) return;
    if (record.macs.includes(mac)) {
      const small = this.#deps.files.ready(image, choice.hardware);
      choice.cached = small && isCached(small) ? small : undefined;
    } else {
      choice.hardware = undefined;
      choice.note = `it booted from the NIC ${mac}, which it had not reported before, so it got the whole initrd`;
    }
  }

  /** Returns the small initrd that the node's latest boot script names in a rack cache. */
  cached(node: ClusterNode): SmallInitrd | undefined {
    return this.#choices.get(node.id)?.cached;
  }

  /** Returns the path of the initrd for the node's current boot. */
  async pathOf(node: ClusterNode, image: ImageVersion): Promise<string> {
    const choice = this.#choices.get(node.id);
    if (choice?.hardware === undefined || choice.image !== referenceOf(image)) return image.initrd;
    const small = await this.#deps.files.get(image, choice.hardware);
    // A loader may ask for the size first, so a boot that has been offered the whole initrd keeps it.
    if (small === undefined) choice.hardware = undefined;
    return small !== undefined && choice.hardware !== undefined ? small.path : image.initrd;
  }

  /** Returns the path of a small initrd that a rack cache requests. */
  pathById(id: string): string | undefined {
    return this.#deps.files.byId(id)?.path;
  }

  /** Records that the node's loader has requested the overlay, after which it starts the kernel. */
  starts(node: ClusterNode): void {
    const record = this.#records.get(node.id);
    if (record === undefined) return;
    const choice = this.#choices.get(node.id);
    // Without a choice, the head has restarted during this boot, and the loader may have a small initrd.
    const isSmall =
      choice === undefined ? this.#deps.config.smallInitrds === true : choice.hardware !== undefined;
    const attempt = isSmall ? (record.attempt ?? "small") : record.attempt && "whole";
    this.#set(node, { ...record, attempt, note: choice?.note });
  }

  /** Records that the node's initrd has reached the head. If a boot with a small one fails after that, the drivers were not the cause. */
  reachedHead(node: ClusterNode): void {
    const record = this.#records.get(node.id);
    if (record?.attempt === "small") this.#set(node, { ...record, failures: undefined });
  }

  /** Explains why a known node's latest boot got the whole initrd, if that is unusual. */
  findingsOf(node: ClusterNode, image: ImageVersion | undefined): string[] {
    const { attempt, note, wholeFor } = this.#records.get(node.id) ?? {};
    if (attempt === "whole")
      return ["its boot with a small initrd did not come up, so the head has sent the whole initrd"];
    const isStopped = image !== undefined && wholeFor === referenceOf(image);
    return [
      ...(note === undefined ? [] : [note]),
      ...(isStopped
        ? [`it gets the whole initrd of ${wholeFor}, because its boots with a small one failed repeatedly`]
        : []),
    ];
  }

  #hardwareFor(node: ClusterNode, image: ImageVersion): BootHardware | undefined {
    const { config, directory } = this.#deps;
    const record = this.#records.get(node.id);
    if (config.smallInitrds !== true || record === undefined || record.attempt !== undefined)
      return undefined;
    if (image.initrdFeatures?.includes("small") !== true || record.wholeFor === referenceOf(image))
      return undefined;
    const levels = [config, image, node, ...directory.lineage(node.groups).map(({ group }) => group)];
    const namesModules = levels.some((level) =>
      level.kernelArguments.some((each) => loadsModules.test(each)),
    );
    return namesModules ? undefined : record.hardware;
  }

  #set({ id }: ClusterNode, record: InitrdRecord | undefined): void {
    const stored: InitrdRecord | undefined = record && JSON.parse(JSON.stringify(record));
    if (!isDeepStrictEqual(stored, this.#records.get(id))) this.#records.set(id, stored);
  }
}
