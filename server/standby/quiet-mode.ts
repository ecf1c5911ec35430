import express from "express";
import type { Channel } from "./channel.ts";
import type { Election } from "./election.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { type Membership, otherHead } from "./membership.ts";
import type { OwnReport, Reports } from "./reports.ts";
import type { Partner } from "./term.ts";

/** `revision` is the newest revision of etcd that the active head knows. `isQuiet` is false if that head writes its heartbeats. */
type Heartbeat = { term: string; revision: number; isQuiet: boolean; report: OwnReport };

/** The standby includes its report only if it gives the promise. */
type Reply = { report?: OwnReport };

/** Runs a periodic read of etcd, or skips it if the result of the last one is still current. */
export type ReadGate = <Result>(read: () => Promise<Result>) => Promise<Result | undefined>;

export type QuietModeDeps = {
  etcd: Pick<EtcdClient, "revision" | "majorityAtMs">;
  channel: Pick<Channel, "heads" | "call">;
  membership: () => Membership;
  election: Pick<Election, "promise">;
  reports: Pick<Reports, "receive">;
  takeoverMs: number;
  ownReport: () => OwnReport;
  /** Returns true if this head is active or the standby, and has no problem with etcd. */
  isSettled: () => boolean;
};

/** These times are multiples of the takeover time. */
const timers = {
  /** The mode ends after this long without a heartbeat or a reply, which is two intervals. */
  silence: 1 / 4,
  /** A standby promises only while its last response from a majority of etcd is this recent. */
  majority: 2 / 3,
} as const;

const path = "/heartbeat";

/**
 * Keeps two healthy heads from writing to etcd and from polling it. The active head sends its heartbeats straight to the standby,
 * which promises each time not to take over for the takeover time. Whenever that fails, both heads use etcd alone.
 */
export class QuietMode implements Partner {
  readonly #deps: QuietModeDeps;
  #untilMs = -Infinity;
  #heardRevision = 0;
  #isAsking = false;

  constructor(deps: QuietModeDeps) {
    this.#deps = deps;
    deps.channel.heads.post(path, express.json(), (request, response) => {
      response.json(this.#reply(request.body as Heartbeat));
    });
  }

  isQuiet(): boolean {
    return performance.now() < this.#untilMs && this.#deps.isSettled();
  }

  memberId(): string | undefined {
    return otherHead(this.#deps.membership())?.id;
  }

  async ask(term: string, memberId: string): Promise<boolean> {
    const { etcd, channel, membership, ownReport, takeoverMs } = this.#deps;
    const peer = otherHead(membership());
    // A slow request is left to finish, because a new TLS connection would burden a busy machine further.
    if (peer?.id !== memberId || this.#isAsking) return false;
    this.#isAsking = true;
    const body: Heartbeat = { term, revision: etcd.revision, isQuiet: this.isQuiet(), report: ownReport() };
    // A release without this route responds with an error, and so keeps getting its heartbeats through etcd.
    const { report } = await channel.call<Reply>(peer, path, body, takeoverMs).catch((): Reply => ({}));
    this.#isAsking = false;
    this.#exchanged(report, report !== undefined);
    return report !== undefined;
  }

  /** Creates the gate of one periodic read. It skips the read only in quiet mode, and for `maxAgeMs` at most. */
  gate(maxAgeMs: number): ReadGate {
    let last = { revision: -1, atMs: -Infinity };
    return async (read) => {
      const now = {
        revision: Math.max(this.#deps.etcd.revision, this.#heardRevision),
        atMs: performance.now(),
      };
      if (now.revision === last.revision && now.atMs - last.atMs < maxAgeMs && this.isQuiet())
        return undefined;
      last = { revision: -1, atMs: -Infinity };
      const result = await read();
      last = now;
      return result;
    };
  }

  #reply({ term, revision, isQuiet, report }: Heartbeat): Reply {
    const { etcd, election, isSettled, ownReport, takeoverMs } = this.#deps;
    const hasMajority = performance.now() - etcd.majorityAtMs < timers.majority * takeoverMs;
    const isPromised = hasMajority && isSettled() && election.promise(term);
    this.#heardRevision = revision;
    // The standby keeps using etcd until the active head shows that it receives the replies.
    this.#exchanged(isPromised ? report : undefined, isPromised && isQuiet);
    return isPromised ? { report: ownReport() } : {};
  }

  #exchanged(report: OwnReport | undefined, isQuiet: boolean): void {
    if (report !== undefined) this.#deps.reports.receive(report);
    this.#untilMs = isQuiet ? performance.now() + timers.silence * this.#deps.takeoverMs : -Infinity;
  }
}
