// Keeps etcd at one vote or three. With two, the loss of either machine would stop the cluster, which is worse than a
// single head. etcd allows only one learner, so there are two votes for a moment on the way to three.
import { randomBytes } from "node:crypto";
import pLimit from "p-limit";
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { Cipher } from "./cipher.ts";
import type { MemberMachine } from "./machine.ts";
import type { EtcdStatus } from "./maintenance.ts";
import {
  clientUrl,
  peerUrl,
  reservedAddresses,
  type Roster,
  type RosterMember,
  rosterSchema,
} from "./membership.ts";

export type EtcdMember = { ID: string; peerURLs: string[]; isLearner?: boolean };

export type SeatStep =
  | { kind: "none" }
  /** Corrects the roster after etcd's members have changed. */
  | { kind: "record"; members: RosterMember[] }
  | { kind: "add"; member: RosterMember }
  | { kind: "promote"; learner: EtcdMember }
  /** Removes all other members from etcd. */
  | { kind: "shrink" };

/** Returns the next step. `mayGrow` is true if all members are able to run etcd. */
export function decideSeats(
  members: readonly RosterMember[],
  etcd: readonly EtcdMember[],
  mayGrow: boolean,
): SeatStep {
  const actual = members.map(({ seat, ...member }): RosterMember => {
    const found = etcd.find(({ peerURLs }) => peerURLs.includes(peerUrl(member)));
    return seat === undefined || found === undefined
      ? member
      : { ...member, seat: { ...seat, votes: found.isLearner !== true } };
  });
  if (actual.some(({ seat }, index) => seat?.votes !== members[index]?.seat?.votes))
    return { kind: "record", members: actual };
  const learner = etcd.find(({ isLearner }) => isLearner);
  if (etcd.length === 3 && learner === undefined) return { kind: "none" };
  const unseated = members.filter(({ seat }) => seat === undefined);
  // etcd has more members than the roster has seats if a head stopped between the two changes.
  const isConsistent = etcd.length === members.length - unseated.length;
  if (members.length < 3 || !mayGrow || !isConsistent) return { kind: etcd.length > 1 ? "shrink" : "none" };
  if (learner !== undefined) return { kind: "promote", learner };
  // The member that joined first gets its vote first, because its join can no longer be interrupted.
  return unseated[0] === undefined ? { kind: "none" } : { kind: "add", member: unseated[0] };
}

const rosterKey = "members/roster";
/** A learner that has not caught up after this long is removed, and the next attempt waits for `retryMs`. */
const catchUpMs = 60_000;
const retryMs = 120_000;

/** Changes the roster and etcd's members. Only the active head uses it. */
export class Seats {
  readonly #machine: MemberMachine;
  readonly #cipher: Cipher;
  readonly #log: Log;
  readonly #oneAtATime = pLimit(1);
  #learnerSinceMs: number | undefined;
  #failure: { message: string; atMs: number } | undefined;

  constructor(machine: MemberMachine, dataKey: string, log: Log) {
    this.#machine = machine;
    this.#cipher = new Cipher(dataKey);
    this.#log = log;
  }

  /** Why the last attempt to give all members a vote has failed. */
  get failure(): string | undefined {
    return this.#failure?.message;
  }

  /** Commits a change of the roster, and returns the result. `change` may throw to refuse it. */
  update(change: (roster: Roster) => Partial<Roster>): Promise<Roster> {
    return this.#oneAtATime(() => this.#update(change));
  }

  /** Removes a member from etcd before it is removed from the roster, because it stops its etcd when it sees that. */
  remove(id: string): Promise<Roster> {
    return this.#oneAtATime(async () => {
      await this.#shrink();
      this.#failure = undefined;
      const { self } = this.#machine.membership();
      return this.#update((roster) => ({
        heldAddresses: reservedAddresses(roster),
        members: roster.members
          .filter((member) => member.id !== id)
          .map((member) => (member.id === self.id ? member : { ...member, seat: undefined })),
        invitations: roster.invitations.filter(({ usedBy }) => usedBy !== id),
      }));
    });
  }

  /** Takes one step toward one vote or three. Returns true if there is nothing to do. */
  step(): Promise<boolean> {
    return this.#oneAtATime(async () => {
      const { roster } = await this.#read();
      const step = decideSeats(roster.members, await this.#list(), this.#mayGrow(roster));
      if (step.kind !== "promote") this.#learnerSinceMs = undefined;
      switch (step.kind) {
        case "none":
          return true;
        case "record":
          await this.#update(() => ({ members: step.members }));
          break;
        case "add":
          await this.#add(step.member);
          break;
        case "promote":
          this.#learnerSinceMs ??= performance.now();
          // etcd refuses this until the learner has caught up.
          await this.#call("promote", { ID: step.learner.ID }).catch(() => undefined);
          break;
        case "shrink":
          await this.#shrink();
          break;
      }
      return false;
    });
  }

  /**
   * Makes this head's member the leader of etcd, and returns true if it has tried that. Every write waits for the leader's
   * disk, and the loss of the leader stops all writes until the next election, so no other machine should have that role.
   */
  async takeLeadership(): Promise<boolean> {
    const { self, roster } = this.#machine.membership();
    const { header, leader } = await this.#statusOf(self);
    if (leader === undefined || leader === header.member_id) return false;
    const urls = (await this.#list()).find(({ ID }) => ID === leader)?.peerURLs ?? [];
    const leading = roster.members.find((member) => urls.includes(peerUrl(member)));
    if (leading === undefined) return false;
    const body = { targetID: header.member_id };
    await this.#machine.etcd
      .call("/v3/maintenance/transfer-leadership", body, { endpoint: clientUrl(leading) })
      .catch((error: unknown) =>
        this.#log.warn({ error: messageOf(error) }, "cannot become the leader of etcd"),
      );
    return true;
  }

  #mayGrow({ members }: Roster): boolean {
    const nowMs = performance.now();
    if (this.#failure !== undefined && nowMs - this.#failure.atMs > retryMs) this.#failure = undefined;
    const learner = members.find(({ seat }) => seat?.votes === false);
    const report = learner && this.#machine.observe(learner.id);
    // After an attempt that was withdrawn, the member reports the failure of its old seat until it knows the new one.
    const isOutdated = report?.seatId !== learner?.seat?.id;
    const health = isOutdated ? undefined : report?.etcd;
    const isStalled = nowMs - (this.#learnerSinceMs ?? nowMs) > catchUpMs;
    if (learner !== undefined && this.#failure === undefined && (health?.hasFailed === true || isStalled)) {
      const reason = health?.hasFailed === true ? health.problem : "it did not catch up with etcd's leader";
      this.#failure = { message: `${learner.name} could not get a vote: ${reason}`, atMs: nowMs };
      this.#log.warn({ member: learner.name, reason }, "cannot add a member to etcd; trying again later");
    }
    return (
      this.#failure === undefined &&
      members.every(({ id }) => this.#machine.observe(id)?.unreachable.length === 0)
    );
  }

  async #add(member: RosterMember): Promise<void> {
    this.#log.info({ member: member.name }, "adding a member to etcd");
    await this.#call("add", { peerURLs: [peerUrl(member)], isLearner: true });
    await this.#update(({ members }) => {
      const peers = members
        .filter(({ id, seat }) => seat !== undefined || id === member.id)
        .map(({ name }) => name);
      const seat = { id: newSeatId(), peers, votes: false };
      return { members: members.map((each) => (each.id === member.id ? { ...each, seat } : each)) };
    });
  }

  /** Members that do not work go first. Otherwise a working one would leave this head with a dead partner and no majority. */
  async #shrink(): Promise<void> {
    const { self, roster } = this.#machine.membership();
    const { header } = await this.#statusOf(self);
    const others = await Promise.all(
      (await this.#list())
        .filter(({ ID }) => ID !== header.member_id)
        .map(async ({ ID, peerURLs }) => {
          const member = roster.members.find((each) => peerURLs.includes(peerUrl(each)));
          const status = member && (await this.#statusOf(member).catch(() => undefined));
          return { ID, member, works: status?.leader !== undefined };
        }),
    );
    // The removal of etcd's leader would pause all writes for an election.
    await this.takeLeadership();
    for (const { ID, member } of others.toSorted((left, right) => Number(left.works) - Number(right.works))) {
      this.#log.info({ member: member?.name }, "removing a member from etcd");
      await this.#call("remove", { ID });
    }
  }

  #statusOf(member: Pick<RosterMember, "address">): Promise<EtcdStatus> {
    return this.#machine.etcd.call("/v3/maintenance/status", {}, { endpoint: clientUrl(member) });
  }

  async #list(): Promise<EtcdMember[]> {
    return (await this.#call<{ members: EtcdMember[] }>("list", {})).members;
  }

  #call<Result>(verb: string, body: object): Promise<Result> {
    return this.#machine.etcd.call(`/v3/cluster/member/${verb}`, body);
  }

  /** etcd has no roster until the first change. */
  async #read(): Promise<{ roster: Roster; revision: number }> {
    const [entry] = await this.#machine.etcd.get({ key: rosterKey });
    if (entry !== undefined)
      this.#machine.adopt(
        rosterSchema.parse(JSON.parse(this.#cipher.decrypt(rosterKey, entry.value).toString())),
      );
    return { roster: this.#machine.membership().roster, revision: entry?.revision ?? 0 };
  }

  async #update(change: (roster: Roster) => Partial<Roster>): Promise<Roster> {
    for (;;) {
      const { roster, revision } = await this.#read();
      const next = { ...roster, ...change(roster), revision: roster.revision + 1 };
      const value = this.#cipher.encrypt(rosterKey, Buffer.from(JSON.stringify(next)));
      const { succeeded, results } = await this.#machine.etcd.transact({
        when: [{ key: rosterKey, revision }],
        run: [{ put: rosterKey, value }],
        otherwise: [{ get: { key: rosterKey } }],
      });
      // The client may have sent the transaction twice.
      if (succeeded || results[0]?.[0]?.value.equals(value) === true) {
        this.#machine.adopt(next);
        return next;
      }
    }
  }
}

export function newSeatId(): string {
  return randomBytes(8).toString("hex");
}
