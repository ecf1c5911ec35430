import { messageOf } from "../../../common/errors.ts";
import { askedAtOnce, type Candidate, type Choice, scoreOf } from "./choose.ts";
import type { Placed, PlacementDeps } from "./deps.ts";
import type { Estimate } from "./estimate.ts";
import type { InFlight } from "./in-flight.ts";
import { needsOf, type PlacementRefusal, type PlacementRequest } from "./request.ts";
import type { JobAsk, Reply, Reservations, RunningJob } from "./reserve.ts";
import { costOf } from "./score.ts";
import { homeReason, type NodeReply, type Outcome, type Replies, whyTable } from "./why.ts";

type Willing = { candidate: Candidate; answer: Reply & { kind: "accepted" } };
type HomeJob = { job: RunningJob; end: (nowMs: number) => void };
/**
 * The node that was selected for a job. `job` is set only if the home node was selected. In that case, the job is
 * already recorded as running.
 */
type Winner = {
  candidate: Candidate;
  reservation: number;
  job: RunningJob | undefined;
  end: (nowMs: number) => void;
};

/** A negotiation uses these parts of placement. */
type Hooks = {
  homeRefusal: (request: PlacementRequest) => PlacementRefusal | undefined;
  slotFreed: (node: string) => void;
};

/** Returns the reservation request for a job on the given node. */
export function askOf(request: PlacementRequest, node: number): JobAsk {
  const { uid, architecture = "any", exceeds, turn, isUrgent, isDetached, holdsOn } = request;
  return {
    ...needsOf(request),
    uid,
    architecture,
    ...(exceeds && { exceeds }),
    ...(turn && { turn }),
    ...(isUrgent && { isUrgent }),
    ...(isDetached && { isDetached }),
    ...(holdsOn?.has(node) === true && { holds: true }),
  };
}

/** Requests reservations from the candidate nodes, selects the best node that accepts, and records the job there. */
export class Negotiation {
  readonly #deps: PlacementDeps;
  readonly #inFlight: InFlight;
  readonly #reservations: Reservations;
  readonly #hooks: Hooks;
  /** The number of placements that are waiting for replies from other nodes. */
  #asking = 0;

  constructor(deps: PlacementDeps, inFlight: InFlight, reservations: Reservations, hooks: Hooks) {
    this.#deps = deps;
    this.#inFlight = inFlight;
    this.#reservations = reservations;
    this.#hooks = hooks;
  }

  /**
   * Places a job on one of the nodes in `choice`, and adds the nodes' replies to `answers`. Returns undefined if no
   * node accepts the job.
   */
  async carryOut(
    request: PlacementRequest,
    choice: Choice,
    answers: Map<number, NodeReply>,
  ): Promise<Placed | undefined> {
    const { decision, needs } = choice;
    if (decision.kind === "home") {
      const job = this.#startOwn(request);
      const end = this.#inFlight.start(this.#deps.own, { ...needs, startedAtMs: this.#deps.nowMs() });
      return this.#atHome(choice, answers, homeReason[decision.reason], { job, end });
    }
    // If other placements are in progress, query only the best node at first. The next best nodes are probably the
    // first choices of those other jobs, and extra reservations would make all nodes look busy.
    const isBurst = this.#asking > 0;
    // Also compare the replies with the home node, which needs no request. The replies may show that nodes which looked
    // idle are busier than the home node.
    const home = request.home === "avoid" || isBurst ? undefined : choice.ranked.find((one) => one.home);
    // Query the candidates in groups, best first, until one accepts.
    for (let first = 0; first < choice.ranked.length;) {
      const asked = choice.ranked.slice(first, first + (isBurst && first === 0 ? 1 : askedAtOnce));
      first += asked.length;
      const winner = await this.#askAll({ asked, home }, request, answers);
      if (winner === undefined) continue;
      const { job, end } = winner;
      if (job) return this.#atHome(choice, answers, homeReason.replies, { job, end });
      return this.#elsewhere(choice, answers, winner);
    }
    return undefined;
  }

  #atHome(choice: Choice, answers: Replies, reason: string, started: HomeJob): Placed {
    const outcome: Outcome = { answers, winner: { id: this.#deps.own, reason } };
    const { job } = started;
    const { end } = job;
    job.end = (nowMs) => {
      end(nowMs);
      started.end(nowMs);
    };
    return { kind: "home", job, why: (width) => whyTable(choice, outcome, width) };
  }

  #elsewhere(choice: Choice, answers: Replies, winner: Winner): Placed {
    const { candidate, reservation, end } = winner;
    const reason = `selected ${candidate.name}: lowest cost of the nodes that accepted`;
    const outcome: Outcome = { answers, winner: { id: candidate.id, reason } };
    let hasEnded = false;
    return {
      kind: "node",
      member: candidate.id,
      name: candidate.name,
      reservation,
      end: () => {
        if (hasEnded) return;
        hasEnded = true;
        end(this.#deps.nowMs());
        // If the job was never sent, its reservation would occupy the slot until it expires.
        this.#letGo(candidate.id, reservation);
        this.#hooks.slotFreed(candidate.name);
      },
      why: (width) => whyTable(choice, outcome, width),
    };
  }

  async #askAll(
    { asked, home }: { asked: readonly Candidate[]; home: Candidate | undefined },
    request: PlacementRequest,
    answers: Map<number, NodeReply>,
  ): Promise<Winner | undefined> {
    const { own, nowMs } = this.#deps;
    const needs = needsOf(request);
    const [first] = asked;
    const sentBefore = new Map(asked.map(({ id }) => [id, this.#inFlight.coresOn(id)]));
    // Count the job on the best candidate provisionally, so that concurrent placements prefer other nodes.
    const unsure = first && this.#count(first.id, request);
    this.#asking += 1;
    const answered = await Promise.all(asked.map((one) => this.#answerOf(one, request, answers)));
    this.#asking -= 1;
    unsure?.(nowMs());
    const heard = answered.filter((one) => one !== undefined);
    if (home !== undefined && heard.length > 0 && !asked.includes(home)) heard.push(willingHome(home));
    const willing = heard
      .map((one) => ({ ...one, now: this.#estimateOf(one, sentBefore.get(one.candidate.id) ?? 0) }))
      // Check the home node again: other jobs may have taken its slots or memory while this job waited for the replies.
      .filter(({ candidate }) => !candidate.home || this.#hooks.homeRefusal(request) === undefined)
      .map((one) => ({
        ...one,
        score: scoreOf(costOf(one.now, needs, one.candidate.serves), one.candidate.home, request),
      }))
      .toSorted((left, right) => left.score - right.score);
    const [best, ...rest] = willing;
    for (const { candidate, answer } of rest) this.#letGo(candidate.id, answer.reservation);
    if (best === undefined) return undefined;
    const { candidate, answer } = best;
    // Record the job before the next `await`. Otherwise, concurrent placements would still see the home node as idle.
    const job = candidate.id === own ? this.#startOwn(request) : undefined;
    const end = this.#inFlight.start(candidate.id, { ...needs, startedAtMs: nowMs() });
    return { candidate, reservation: answer.reservation, job, end };
  }

  /** Provisionally adds a job to a node's estimated load, and returns a function that removes the job again. */
  #count(id: number, request: PlacementRequest): (nowMs: number) => void {
    if (id === this.#deps.own) return this.#startOwn(request).end;
    return this.#inFlight.start(id, { ...needsOf(request), startedAtMs: this.#deps.nowMs() });
  }

  /**
   * Returns the load from a node's reply, corrected for this member's jobs that have started or ended there since the
   * request was sent. `coresBefore` is the number of cores that this member's jobs used on the node at that time.
   */
  #estimateOf({ candidate, answer }: Willing, coresBefore: number): Estimate {
    const { own, load, nowMs } = this.#deps;
    const known = candidate.id === own ? load(own, nowMs()) : undefined;
    if (known !== undefined) return this.#reservations.estimate(known, nowMs());
    const runnable = answer.estimate.runnable + this.#inFlight.coresOn(candidate.id) - coresBefore;
    return { ...answer.estimate, runnable: Math.max(0, runnable) };
  }

  /**
   * Requests a reservation from a candidate and records its reply. The home node needs no request and is treated as
   * having accepted.
   */
  async #answerOf(
    candidate: Candidate,
    request: PlacementRequest,
    answers: Map<number, NodeReply>,
  ): Promise<Willing | undefined> {
    try {
      const answer = candidate.home
        ? willingHome(candidate).answer
        : await this.#deps.ask(candidate.id, askOf(request, candidate.id));
      answers.set(candidate.id, answer);
      return answer.kind === "accepted" ? { candidate, answer } : undefined;
    } catch (error) {
      answers.set(candidate.id, {
        kind: "failed",
        message: messageOf(error),
      });
      return undefined;
    }
  }

  #letGo(member: number, reservation: number): void {
    if (member !== this.#deps.own) this.#deps.release(member, reservation);
  }

  #startOwn(request: PlacementRequest): RunningJob {
    const { own, nowMs } = this.#deps;
    return this.#reservations.startOwn(askOf(request, own), own, nowMs());
  }
}

function willingHome(candidate: Candidate): Willing {
  return { candidate, answer: { kind: "accepted", reservation: 0, estimate: candidate.estimate } };
}
