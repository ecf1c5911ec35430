import type { Clock } from "../../base/lib/clock.ts";
import type { Counters } from "../../base/lib/counters.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Log } from "../../base/lib/log.ts";
import { addressInUse } from "../../state/model/contact.ts";
import type { DhcpRequest } from "./client.ts";
import type { ConflictCheck, Verdict } from "./conflict-check.ts";
import type { DhcpContacts } from "./contacts.ts";
import { type Decision, foundTaken, type Note } from "./decide.ts";
import type { LeaseTable } from "./leases.ts";
import { noAddress } from "./packet.ts";

export type Reply = Decision & { kind: "reply" };

export type OfferProbeDeps = {
  conflicts: ConflictCheck;
  leases: LeaseTable;
  counters: Counters;
  contacts: DhcpContacts;
  clock: Clock;
  log: Log;
  isBusy: () => boolean;
  /** Encodes a reply now, and returns the function that sends it. */
  postpone: (request: DhcpRequest, reply: Reply) => () => void;
  drop: (request: DhcpRequest, reason: string) => void;
  save: (note: Note) => void;
};

/** Holds back an OFFER until a probe has shown that no other host uses its address. */
export class OfferProbes {
  readonly #deps: OfferProbeDeps;

  constructor(deps: OfferProbeDeps) {
    this.#deps = deps;
  }

  stop(): void {
    this.#deps.conflicts.stop();
  }

  /**
   * Reserves a pool address for the client and probes it, unless this client had it before or the server is busy.
   * Returns true if the OFFER can be sent now. Otherwise, it is sent when the probe finds the address free.
   */
  mayOffer(request: DhcpRequest, reply: Reply, { ip, untilMs }: NonNullable<Reply["hold"]>): boolean {
    const { conflicts, leases, counters, contacts, clock, isBusy, postpone, drop } = this.#deps;
    conflicts.count();
    if (conflicts.isAsking(ip)) {
      drop(request, "probing");
      return false;
    }
    const wasHeld = leases.holder(ip, clock.nowMs()) !== undefined;
    leases.hold(ip, request.mac, untilMs);
    if (wasHeld || leases.get(ip)?.mac === request.mac) return true;
    if (!conflicts.isReady || isBusy()) {
      counters.add("probe.skipped");
      return true;
    }
    counters.add("probe.asked");
    // This record is replaced when the offer is sent.
    contacts.dropped(request, "probing");
    const send = postpone(request, reply);
    const asker = { mac: request.mac, identity: request.identity };
    conflicts.ask(ip, methodFor(request), (verdict) =>
      verdict.kind === "taken" && verdict.mac !== asker.mac ? this.#avoid(ip, asker, verdict) : send(),
    );
    return false;
  }

  /**
   * Does the same for the reserved address of a BMC. No other address can be offered instead, and no boot waits for it,
   * so a busy server drops the request and does not skip the probe.
   */
  mayOfferBmc(request: DhcpRequest, reply: Reply, ip: Ipv4): boolean {
    const { conflicts, leases, counters, log, postpone, drop } = this.#deps;
    const { mac } = request;
    const method = methodFor(request);
    // An echo does not show who has replied, and that may be the BMC itself.
    if (method === "echo" && leases.get(ip)?.mac === mac) return true;
    if (conflicts.isAsking(ip) || !conflicts.isReady) {
      drop(request, "probing");
      return false;
    }
    counters.add("probe.asked");
    const send = postpone(request, reply);
    conflicts.ask(ip, method, (verdict) => {
      if (verdict.kind === "free" || verdict.mac === mac) return send();
      drop(request, addressInUse);
      log.warn({ mac, ip, holder: verdict.mac }, "DHCP: another device has the address of a BMC");
    });
    return false;
  }

  /** Quarantines an address that is in use. No OFFER is sent: the client retries within seconds and gets another address. */
  #avoid(ip: Ipv4, asker: Pick<DhcpRequest, "mac" | "identity">, verdict: Verdict & { kind: "taken" }): void {
    const { leases, counters, clock, save } = this.#deps;
    const nowMs = clock.nowMs();
    counters.add("probe.taken");
    const holder = leases.holder(ip, nowMs);
    // The address may have been reassigned during the probe.
    if (holder?.kind === "machine" && holder.mac === asker.mac)
      save(foundTaken(ip, asker, verdict.mac, nowMs));
  }
}

/** ARP does not reach a client behind a relay. */
function methodFor({ packet }: DhcpRequest): "arp" | "echo" {
  return packet.giaddr === noAddress ? "arp" : "echo";
}
