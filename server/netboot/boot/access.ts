import { lostAfterMs } from "../../../common/contract.ts";
import { type Clock, monotonicClock } from "../../base/lib/clock.ts";
import { AppError } from "../../base/lib/errors.ts";
import { isIpv4, type Subnet, subnetContains } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { AccessRefusal } from "../../state/model/boot-event.ts";
import type { NodeState } from "../../state/model/boot-record.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { AddressBook } from "./address-book.ts";

export type BootAccessDeps = {
  addresses: AddressBook;
  /** Subnets of NAT gateways. A request from one of these addresses is accepted for any node. */
  natAddresses: readonly Subnet[];
  isHeadAddress: (address: string) => boolean;
  stateOf: (node: ClusterNode) => NodeState;
  refuse: (node: ClusterNode, refusal: AccessRefusal) => void;
  clock: Clock;
};

/** The source address of a request, and the MAC address in its path. */
export type Caller = { address: string; mac?: Mac };

/** Why a request is denied. `head`: sent from the head. `address`: not sent from the node's address. `running`: the node is still up. */
export type DenialReason = "head" | "address" | "running";

type Step = Exclude<AccessRefusal["step"], "offered" | "loader" | "tpm">;

const requests: Readonly<Record<Step, string>> = {
  script: "requested the boot script",
  kernel: "requested the kernel",
  initrd: "requested the initrd",
  overlay: "requested the overlay",
  image: "requested the root file system",
  credential: "sent the boot token",
};

const firstUnprivilegedPort = 1024;

/** Decides which clients may boot as a node. A denial is recorded and changes nothing else. */
export class BootAccess {
  readonly #deps: BootAccessDeps;
  /** The monotonic time of the last report from a system that is loading its successor with kexec, by node ID. */
  readonly #previousSystemMs = new Map<number, number>();
  /** The time of the last report from a node that waits for a mount or a check, by node ID. */
  readonly #waitingMs = new Map<number, number>();

  constructor(deps: BootAccessDeps) {
    this.#deps = deps;
  }

  /**
   * Returns why the caller may not start a boot of the node, or undefined if it may. A node that is up or waits cannot start a boot.
   * This also applies just after a restart of the head, until the node has had time to send a report.
   */
  denyBoot(node: ClusterNode, caller: Caller): DenialReason | undefined {
    const isWaiting = this.#deps.clock.nowMs() - (this.#waitingMs.get(node.id) ?? -Infinity) < lostAfterMs;
    const isUp = this.#deps.stateOf(node).phase === "up" || isWaiting || this.previousSystemRuns(node);
    const reason = this.#denyAddress(node, caller) ?? (isUp ? "running" : undefined);
    if (reason !== undefined) this.#record(node, caller, "script", reason);
    return reason;
  }

  /** @throws AppError "forbidden" unless the caller has an address of the node */
  requireAddress(node: ClusterNode, caller: Caller, step: Step): void {
    const reason = this.#denyAddress(node, caller);
    if (reason !== undefined) throw this.#error(node, caller, step, reason);
  }

  /**
   * Rejects a boot request while the node's running system still sends reports. Otherwise, a boot that started during a short gap in the
   * reports could replace the running system.
   * @throws AppError "forbidden" if the node has reported recently
   */
  requireSilence(node: ClusterNode, caller: Caller, step: Step): void {
    const { phase, lastHeartbeatMs = -Infinity } = this.#deps.stateOf(node);
    const isReporting = phase === "up" && this.#deps.clock.nowMs() - lastHeartbeatMs < lostAfterMs;
    if (isReporting) throw this.#error(node, caller, step, "running");
  }

  /**
   * Rejects a request that any user of the node could have sent. A NAT gateway chooses its own ports, so it is exempt.
   * @throws AppError "forbidden" unless the source port is one that only root can bind
   */
  requirePrivilege(node: ClusterNode, address: string, port: number): void {
    if (port < firstUnprivilegedPort || this.isNat(address)) return;
    const message = `${address} requested the node's secrets from an unprivileged port`;
    this.#deps.refuse(node, { step: "credential", address, message, lacks: "privilege" });
    throw new AppError("forbidden", `this request must come from a port below ${firstUnprivilegedPort}`);
  }

  /**
   * Rejects a request that only an initrd may send without a key.
   * @throws AppError "forbidden" if the node has mounted its root, so that a user could be the sender
   */
  requireInitrd(node: ClusterNode, caller: Caller, step: Step): void {
    if (["root", "up", "lost"].includes(this.#deps.stateOf(node).phase))
      throw this.#error(node, caller, step, "running");
  }

  /** Records whether the node's latest phase report was that it waits. Users can log in meanwhile, so it is protected as if it were up. */
  noteWaiting({ id }: ClusterNode, isWaiting: boolean): void {
    if (isWaiting) this.#waitingMs.set(id, this.#deps.clock.nowMs());
    else this.#waitingMs.delete(id);
  }

  /** Records that a system still runs on the node, although its next boot has started. The node is protected as if it were up. */
  notePreviousSystem(node: ClusterNode): void {
    this.#previousSystemMs.set(node.id, monotonicClock.nowMs());
  }

  /** Returns true if the caller has an address of the node. Records nothing. */
  isNode(node: ClusterNode, caller: Caller): boolean {
    return this.#denyAddress(node, caller) === undefined;
  }

  /** Records the source address of an authenticated request, so that the node keeps its NFS access. */
  confirm(node: ClusterNode, address: string): void {
    if (!this.isNat(address) && !this.#deps.isHeadAddress(address))
      this.#deps.addresses.confirm(node, address);
  }

  /** Returns true if a system that is loading its successor with kexec has reported recently. */
  previousSystemRuns({ id }: ClusterNode): boolean {
    return monotonicClock.nowMs() - (this.#previousSystemMs.get(id) ?? -Infinity) < lostAfterMs;
  }

  #denyAddress(node: ClusterNode, { address, mac }: Caller): DenialReason | undefined {
    if (this.#deps.isHeadAddress(address)) return "head";
    return this.#deps.addresses.has(node, address, mac) || this.isNat(address) ? undefined : "address";
  }

  /** Returns true for an address in `boot.natAddresses`. */
  isNat(address: string): boolean {
    return isIpv4(address) && this.#deps.natAddresses.some((subnet) => subnetContains(subnet, address));
  }

  #error(node: ClusterNode, caller: Caller, step: Step, reason: DenialReason): AppError {
    this.#record(node, caller, step, reason);
    return new AppError("forbidden", denialText(reason, caller.address));
  }

  #record(node: ClusterNode, { address, mac }: Caller, step: Step, reason: DenialReason): void {
    const cause = {
      head: "but that is an address of the head",
      address: `but the node's address is ${node.ip}`,
      running: "while the node was still sending reports",
    }[reason];
    const message = `${address} ${requests[step]}, ${cause}`;
    const refusal: AccessRefusal = { step, address, message };
    if (mac !== undefined) refusal.mac = mac;
    this.#deps.refuse(node, refusal);
  }
}

/** Explains a denial to the client, without revealing the node's name or address. */
export function denialText(reason: DenialReason, address: string): string {
  return {
    head: `${address} is an address of the head, which cannot boot as a node`,
    address: `${address} is not an address of this node`,
    running: "this node is still sending reports, so a new boot has to wait",
  }[reason];
}
