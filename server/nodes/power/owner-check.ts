import type { Hardware } from "../../../common/contract.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import { parseUuid } from "../../state/model/machine-identity.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { PowerControl } from "../../state/model/power.ts";
import { readSerial } from "../../state/model/serial-number.ts";
import { type KnownMachine, type OtherOwner, otherOwnerOf, uuidForms } from "./bmc-owner.ts";

type Deps = { directory: Directory; tracker: Tracker };

/** Finds out whose machine a BMC controls, by comparing its identity with the hardware that the nodes have reported. */
export class OwnerCheck {
  readonly #deps: Deps;
  readonly #allMachines: () => Promise<KnownMachine[]>;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#allMachines = reconcile({
      inputs: () => [deps.directory.revision(), deps.tracker.hardwareRevision()],
      run: () => this.#machinesOf(deps.directory.nodes()),
    });
  }

  /** Returns the other node whose machine the BMC of `node` controls. Never rejects, because a failed query proves nothing. */
  otherOwner(node: ClusterNode, control: PowerControl): Promise<OtherOwner | undefined> {
    return this.#find(node, control).catch(() => undefined);
  }

  async #find(node: ClusterNode, control: PowerControl): Promise<OtherOwner | undefined> {
    const identity = await control.identity?.();
    if (identity === undefined) return undefined;
    const isUp = (each: ClusterNode): boolean => this.#deps.tracker.stateOf(each).phase === "up";
    // The usual case needs no other node's report, and those change all the time while a rack restarts.
    const [own] = isUp(node) ? await this.#machinesOf([node]) : [];
    if (own?.uuid !== undefined && uuidForms(identity.uuid).includes(own.uuid)) return undefined;
    return otherOwnerOf(node, identity, await this.#allMachines(), isUp);
  }

  async #machinesOf(nodes: readonly ClusterNode[]): Promise<KnownMachine[]> {
    const { tracker } = this.#deps;
    const reports = await tracker.hardwareOf(nodes.map(({ id }) => id));
    return nodes.map((node) => {
      const { uuid = "", serial = "", nics = [] }: Partial<Hardware> = reports.get(node.id) ?? {};
      return {
        node,
        uuid: parseUuid(uuid) ?? node.uuid,
        serial: readSerial(serial).value ?? node.serial,
        macs: [...nics, tracker.lastBootOf(node) ?? []].flat().map(({ mac }) => mac),
      };
    });
  }
}
