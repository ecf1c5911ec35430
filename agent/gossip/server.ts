import { bootClockMs } from "./clock.ts";
import { Gossip, type Outgoing, type OwnLoad } from "./gossip.ts";
import type { MembershipSource } from "./membership.ts";
import { listenEveryMs } from "./plan.ts";
import { RefusalLog } from "./refusal-log.ts";
import { GossipSocket } from "./socket.ts";
import type { LoadTable } from "./table.ts";

// Not by `import`, as in head-client.ts.
const { randomInt } = process.getBuiltinModule("node:crypto");

/** UDP, at every member's address. */
const gossipPort = 7946;

export type GossipServerDeps = {
  membership: MembershipSource;
  /** Once a period. */
  sample: (nowMs: number) => OwnLoad;
  /** One plain line per event, for the journal. */
  say: (line: string) => void;
};

const rebindMs = 2000;
/** Datagrams taken in at a time; jobs have their turn before the next. */
const batchDatagrams = 256;
/** Where so many had gathered, as at the head of a large cluster, it is listened again so soon. */
const busy = { datagrams: 16, everyMs: 10 } as const;
/** One choice of a node asks for the table many times. */
const freshForMs = 5;

/**
 * Runs gossip on a UDP socket with a timer. Starts sending once the member list is known and includes this member.
 */
export class GossipServer {
  readonly #deps: GossipServerDeps;
  readonly #gossip: Gossip;
  readonly #refusals = new RefusalLog();
  readonly #endMembership: () => void;
  #socket: GossipSocket | undefined;
  #timer: NodeJS.Timeout | undefined;
  #rebinding: NodeJS.Timeout | undefined;
  #listenedAtMs = -Infinity;
  #failure = "";

  constructor(deps: GossipServerDeps) {
    this.#deps = deps;
    const { own } = deps.membership;
    this.#gossip = new Gossip({ own, session: randomInt(1, 2 ** 32), chance: Math.random });
    this.#endMembership = deps.membership.onChange(() => this.#membershipChanged());
    this.#membershipChanged();
    this.#wake(bootClockMs());
  }

  /** With all that has arrived by now. Asked with `bootClockMs()`; its own listeners are not to call this. */
  table(): LoadTable {
    if (bootClockMs() - this.#listenedAtMs > freshForMs) this.#listen();
    return this.#gossip.table;
  }

  /** Tells the others that this member goes, when it does, and ends. */
  stop({ leaving }: { leaving: boolean }): void {
    this.#endMembership();
    clearTimeout(this.#timer);
    if (leaving) {
      // After a restart, only messages that name the new session are accepted.
      this.#listen();
      const nowMs = bootClockMs();
      this.#send(this.#gossip.leave(this.#deps.sample(nowMs), nowMs));
    }
    this.#close();
  }

  #membershipChanged(): void {
    const roster = this.#deps.membership.roster();
    if (roster === undefined) return;
    this.#gossip.setRoster(roster);
    const address = roster.byId.get(this.#deps.membership.own.id)?.address;
    if (address === this.#socket?.address) return;
    this.#close();
    if (address !== undefined) this.#open(address);
  }

  /** At the member's own address only: what arrives by another network is nobody's business here. */
  #open(address: string): void {
    try {
      this.#socket = new GossipSocket(address, gossipPort);
      this.#failure = "";
    } catch (error) {
      this.#failed(error);
      // Its address may not be there yet.
      this.#rebinding = setTimeout(() => this.#membershipChanged(), rebindMs).unref();
    }
  }

  #close(): void {
    clearTimeout(this.#rebinding);
    this.#socket?.close();
    this.#socket = undefined;
  }

  /** Listens, and speaks if its round is due. Node's timers may come a millisecond early. */
  #wake(roundMs: number): void {
    const heard = this.#listen();
    const nextMs = bootClockMs() > roundMs - freshForMs ? this.#round(roundMs) : roundMs;
    const restMs = heard === batchDatagrams ? 1 : heard >= busy.datagrams ? busy.everyMs : listenEveryMs;
    const waitMs = Math.max(1, Math.min(restMs, Math.ceil(nextMs - bootClockMs())));
    this.#timer = setTimeout(() => this.#wake(nextMs), waitMs);
  }

  /** @returns when the next is due: a period after this one was, not after it was done */
  #round(dueMs: number): number {
    const nowMs = bootClockMs();
    this.#send(this.#gossip.tick(this.#deps.sample(nowMs), nowMs));
    const { periodMs } = this.#gossip.plan;
    return Math.max(dueMs + periodMs, nowMs + periodMs / 2);
  }

  /** @returns how many datagrams it has taken in */
  #listen(): number {
    let heard = 0;
    while (heard < batchDatagrams && this.#socket !== undefined && this.#receive(this.#socket)) heard += 1;
    return heard;
  }

  /** False: nothing waits. */
  #receive(socket: GossipSocket): boolean {
    const nowMs = bootClockMs();
    this.#listenedAtMs = nowMs;
    const datagram = socket.receive(nowMs);
    if (datagram === undefined) return false;
    const { outgoing, refused } = this.#gossip.receive(datagram.bytes, nowMs, datagram.arrivedMs);
    if (refused !== undefined) {
      const member = this.#deps.membership.roster()?.byId.get(refused.from ?? -1);
      const who =
        member === undefined ? socket.sender() : `${member.name} (source address ${socket.sender()})`;
      const line = this.#refusals.note(refused.reason, who, nowMs);
      if (line !== undefined) this.#deps.say(line);
    }
    this.#send(outgoing);
    return true;
  }

  #send(outgoing: readonly Outgoing[]): void {
    for (const { to, bytes } of outgoing) {
      try {
        this.#socket?.send(bytes, to.address);
      } catch (error) {
        this.#failed(error);
      }
    }
  }

  /** Gossip does without, and says so once. */
  #failed(error: unknown): void {
    const failure = error instanceof Error ? error.message : String(error);
    if (this.#failure !== failure) this.#deps.say(`gossip: ${failure}`);
    this.#failure = failure;
  }
}
