import type { Clock } from "../../base/lib/clock.ts";
import type { Counters } from "../../base/lib/counters.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Log } from "../../base/lib/log.ts";
import { addressInUse } from "../../state/model/contact.ts";
import type { DhcpRequest } from "./client.ts";
import type { ConflictCheck, Verdict } from "./conflict-check.ts";
import type { DhcpContacts } from "./contacts.ts";
import { type LeaseUpdate, quarantineAfterProbe, type Reply } from "./decide.ts";
import type { LeaseTable } from "./leases.ts";
import { noAddress } from "./packet.ts";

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
  save: (update: LeaseUpdate) => void;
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
    // `why` shows the request as dropped until the OFFER is sent, which replaces this record.
    contacts.dropped(request, "probing");
    const send = postpone(request, reply);
    const client = { mac: request.mac, identity: request.identity };
    conflicts.ask(ip, probeMethod(request), (verdict) =>
      verdict.kind === "taken" && verdict.mac !== client.mac ? this.#quarantine(ip, client, verdict) : send(),
    );
    return false;
  }

  /**
   * Probes the reserved address of a BMC, and returns true if the OFFER can be sent now. A busy server drops the
   * request instead of skipping the probe, because it has no other address to offer and no boot waits for a BMC.
   */
  mayOfferBmc(request: DhcpRequest, reply: Reply, ip: Ipv4): boolean {
    const { conflicts, leases, counters, log, postpone, drop } = this.#deps;
    const { mac } = request;
    const method = probeMethod(request);
    // An ICMP echo reply has no MAC address, so it could come from the BMC itself if the BMC has had this lease.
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
  #quarantine(
    ip: Ipv4,
    client: Pick<DhcpRequest, "mac" | "identity">,
    verdict: Verdict & { kind: "taken" },
  ): void {
    const { leases, counters, clock, save } = this.#deps;
    const nowMs = clock.nowMs();
    counters.add("probe.taken");
    const holder = leases.holder(ip, nowMs);
    // The address may have been reassigned during the probe.
    if (holder?.kind === "machine" && holder.mac === client.mac)
      save(quarantineAfterProbe(ip, client, verdict.mac, nowMs));
  }
}

/** Chooses ARP, or an ICMP echo for a client behind a relay, whose link ARP does not reach. */
function probeMethod({ packet }: DhcpRequest): "arp" | "echo" {
  return packet.giaddr === noAddress ? "arp" : "echo";
}
