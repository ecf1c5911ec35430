import type { Member } from "../../../common/membership.ts";
import { parseJson } from "../../../common/parse-json.ts";
import { ChannelReset, type Peers } from "../peers/channel.ts";
import { askMember, reply, responseOf } from "../peers/question.ts";
import type { JobLedger } from "../records/ledger.ts";
import type { HeldPlace } from "./held-place.ts";
import type { Arrival } from "./job-events.ts";
import type { Shipment } from "./job-state.ts";

export type ConfirmationDeps = {
  peers: Peers;
  ledger: JobLedger;
  /** Includes the members that are down. */
  allMembers: () => readonly Member[];
  claim: (reservation: number, from: number) => HeldPlace | undefined;
  /** The ledger's clock. */
  nowMs: () => number;
};

/** `key` is that of the job's record. */
type Question = { id: string; key: string; reservation: number };

/** `completeForMs` is the time for which the node can vouch that a job is absent. */
type Response = { arrival: Exclude<Arrival, "silent">; completeForMs: number };

/** Finds out whether a detached job has reached its node, on the job's home node and on the node that is asked. */
export class JobConfirmation {
  readonly #deps: ConfirmationDeps;

  constructor(deps: ConfirmationDeps) {
    this.#deps = deps;
    deps.peers.handle("job-arrival", (channel, hello, from) => {
      const question = JSON.parse(Buffer.from(hello).toString()) as Question;
      reply(channel, JSON.stringify(this.#answer(question, from)));
    });
  }

  async ask(id: string, shipment: Pick<Shipment, "node" | "reservation" | "sentAtMs">): Promise<Arrival> {
    const { peers, ledger, nowMs } = this.#deps;
    const { node, reservation, sentAtMs } = shipment;
    const member = this.#member(node);
    if (member === undefined) return "silent";
    const question: Question = { id, key: ledger.find(id)?.key ?? "", reservation };
    const text = await responseOf(peers, member, "job-arrival", question);
    if (text === undefined) return "silent";
    // A node that refuses the question would not ignore a second copy of the job either.
    if (text instanceof ChannelReset) return "unknown";
    const { arrival, completeForMs = 0 } = Object(parseJson(text)) as Partial<Response>;
    if (arrival === "started" || arrival === "starting") return arrival;
    // The time of the response's journey counts against the node, and a reboot has emptied its list.
    return arrival === "absent" && completeForMs >= nowMs() - sentAtMs ? "absent" : "unknown";
  }

  /** Passes on an mkill that has come while the job was unconfirmed. */
  signal(node: string, order: { job: string; signal: number; uid: number }): void {
    const member = this.#member(node);
    if (member !== undefined) void askMember(this.#deps.peers, member, "kill", order);
  }

  #answer({ id, key, reservation }: Question, from: Member): Response {
    const { ledger, claim } = this.#deps;
    const { arrivals } = ledger;
    const { completeForMs } = arrivals;
    if (ledger.find(id)?.key === key) return { arrival: "started", completeForMs };
    if (arrivals.has(key))
      return { arrival: arrivals.isStarting(key) ? "starting" : "unknown", completeForMs };
    // The job may still be on its way, and cannot start without its reservation.
    claim(reservation, from.id)?.end();
    return { arrival: "absent", completeForMs };
  }

  #member(name: string): Member | undefined {
    return this.#deps.allMembers().find((member) => member.name === name);
  }
}
