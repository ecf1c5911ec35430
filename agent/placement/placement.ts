import { architectureOfMember } from "../../common/architecture.ts";
import type { JobsReport, KnownLoad } from "../../common/contract.ts";
import { messageOf } from "../../common/errors.ts";
import type { LocalJobsReport, Placed, PlacementMember, PlacementDeps, PlaceOptions } from "./deps.ts";
import {
  askedAtOnce,
  type Candidate,
  type Choice,
  choose,
  guestLimit,
  scoreOf,
  withoutBusyHome,
} from "./choose.ts";
import { ClusterView } from "./cluster-view.ts";
import { CommandMemory } from "./command-memory.ts";
import { type Estimate, fits } from "./estimate.ts";
import { InFlight } from "./in-flight.ts";
import { type JobNeeds, type PlacementRequest, unknownJobMiB } from "./request.ts";
import { type Reply, type Host, type JobAsk, Reservations, type RunningJob } from "./reserve.ts";
import { costOf } from "./score.ts";
import {
  type Replies,
  homeReason,
  type NodeReply,
  mayPass,
  nowhereText,
  type Outcome,
  whyTable,
} from "./why.ts";

/** A job that nobody takes looks again soon, since others' questions hold places for moments; then as often as loads change. */
const waitMs = { first: 20, most: 250 };

/** So long a job that is to go elsewhere waits for a place there rather than share a processor at home. */
const patienceMs = 2000;

/** A guess never says that a job needs more of the largest node. */
const mostOfNode = 0.75;

/** Selects nodes for jobs submitted here, and handles reservation requests from other members. */
export class Placement {
  readonly #parts: PlacementDeps;
  readonly inFlight = new InFlight();
  readonly #reservations = new Reservations();
  readonly #memory = new CommandMemory();
  readonly #view: ClusterView;
  /** Questions that are out. */
  #asking = 0;
  #leaving = false;
  /** Called just before the load is reported, to refresh the resource usage of running jobs. */
  beforeLoadReport: () => void = () => undefined;

  constructor(parts: PlacementDeps) {
    this.#parts = parts;
    const estimate = this.#reservations.estimate.bind(this.#reservations);
    this.#view = new ClusterView({ ...parts, estimate });
  }

  /** Waits for as long as somebody may take the job later; rejects only when the signal aborts. */
  async place(request: PlacementRequest, options: PlaceOptions): Promise<Placed> {
    const architecture = request.architecture ?? architectureOfMember(this.#parts.member(this.#parts.own));
    let sized = this.#sized({ ...request, architecture }, options.command);
    const untilMs = this.#parts.nowMs() + patienceMs;
    let patient = request.home === "avoid";
    let amongAll = false;
    for (let round = 0; ; round++) {
      const choice = this.#choose(sized, amongAll);
      const others = patient ? withoutBusyHome(choice) : choice;
      const placed = await this.#carryOut(sized, others);
      if (placed.kind !== "nowhere") return placed;
      const couldFit = this.#couldFit(choice, sized);
      if (others !== choice && !(couldFit && placed.passes === "refusals" && this.#parts.nowMs() < untilMs)) {
        patient = false;
        continue;
      }
      // A permanent rejection came from a sample of the nodes: others may accept.
      amongAll = placed.passes === undefined && choice.unseen !== undefined;
      if (amongAll) continue;
      if (!couldFit || placed.passes === undefined) return placed;
      if (round === 0) options.waits?.(`waiting: ${placed.message}`);
      if (request.memoryMiB === undefined && this.#parts.nowMs() >= untilMs)
        sized = this.#lowered(sized, choice);
      await this.#parts.sleep(Math.min(waitMs.most, waitMs.first * 2 ** round), options.signal);
    }
  }

  /** What this node answers to another. */
  answer(ask: JobAsk, from: number): Reply | undefined {
    const host = this.#host();
    if (host === undefined) return undefined;
    const architecture = ask.architecture ?? architectureOfMember(this.#parts.member(from));
    const reply = this.#reservations.ask({ ...ask, architecture }, from, host, this.#parts.nowMs());
    // An agent that sends no architecture cannot decode that refusal, and would keep asking.
    const isUnknown =
      reply.kind === "refused" && reply.refusal === "architecture" && ask.architecture === undefined;
    return isUnknown ? { ...reply, refusal: "blocked" } : reply;
  }

  release(reservation: number, from: number): void {
    this.#reservations.release(reservation, from);
  }

  /** A job has come from another node. Undefined: it was not promised a place, or came too late, as after the others have been ended. */
  claim(reservation: number, from: number): RunningJob | undefined {
    if (this.#parts.member(this.#parts.own)?.evicts) return undefined;
    return this.#reservations.claim(reservation, from, this.#parts.nowMs());
  }

  /** A job of this node's own that was not placed, as one that must stay at home. */
  startOwn(needs: JobNeeds): RunningJob {
    return this.#reservations.startOwn(needs, this.#parts.own, this.#parts.nowMs());
  }

  /** A job of this command took so much at most. */
  remember(uid: number, command: string, peakMiB: number): void {
    this.#memory.remember(uid, command, peakMiB);
  }

  /** This node goes down: nobody is taken any more. */
  leave(): void {
    this.#leaving = true;
  }

  get guests(): number {
    return this.#reservations.guests;
  }

  /** For the head, which waits until a drained node has none. */
  jobsReport(): JobsReport {
    const { own, member, nowMs } = this.#parts;
    const drained = member(own)?.drained === true;
    return { guests: this.guests + this.#reservations.promised(nowMs()), drained };
  }

  /** For gossip, called right before the free memory is read. */
  ownJobs(): LocalJobsReport {
    this.beforeLoadReport();
    const { own, member, load, nowMs } = this.#parts;
    const counted = this.#reservations.report();
    return reportOf(counted, { member: member(own), load: load(own, nowMs()), leaving: this.#leaving });
  }

  /** In a large cluster among some; among all when nobody else of those takes the job, as one that only few nodes have the memory for. */
  #choose(request: PlacementRequest, amongAll: boolean): Choice {
    const { own, chance, nowMs } = this.#parts;
    const chooser = { home: own, inFlight: this.inFlight, nowMs: nowMs(), chance };
    const some = amongAll ? [] : this.#view.some(chooser.nowMs, request);
    const choice = choose(request, some, chooser);
    if (choice.ranked.some(({ home }) => !home))
      return { ...choice, unseen: this.#parts.members().length - some.length };
    return choose(request, this.#view.all(chooser.nowMs, request.nodes), chooser);
  }

  #host(): Host | undefined {
    const { own, knowsUser, nowMs } = this.#parts;
    const [load, member] = [this.#parts.load(own, nowMs()), this.#parts.member(own)];
    if (load === undefined || member === undefined) return undefined;
    return { ...member, load, leaving: this.#leaving, knowsUser };
  }

  /** A guess of what a job needs must not keep it from the largest node that there is. */
  #sized(request: PlacementRequest, command: string | undefined): PlacementRequest {
    if (request.memoryMiB !== undefined || command === undefined) return request;
    const expected = this.#memory.expected(request.uid, command);
    if (expected === undefined) return request;
    const largestMiB = this.#largestMiB(request, Math.ceil(expected / mostOfNode));
    return { ...request, memoryMiB: Math.min(expected, Math.floor(largestMiB * mostOfNode)) };
  }

  /** The system or files in RAM can leave an idle node less memory than a guess, and the job would then wait forever. */
  #lowered(request: PlacementRequest, choice: Choice): PlacementRequest {
    if (choice.needs.memoryMiB <= unknownJobMiB) return request;
    const roomMiB = this.#view.roomWithoutJobsMiB(choice, this.#parts.nowMs());
    if (roomMiB === undefined || roomMiB < unknownJobMiB) return request;
    return { ...request, memoryMiB: Math.min(choice.needs.memoryMiB, roomMiB) };
  }

  #largestMiB(request: PlacementRequest, enoughMiB: number): number {
    return this.#view.largestRoomMiB(enoughMiB, this.#parts.nowMs(), request);
  }

  #couldFit({ needs }: Choice, request: PlacementRequest): boolean {
    return needs.memoryMiB <= this.#largestMiB(request, needs.memoryMiB);
  }

  async #carryOut(request: PlacementRequest, choice: Choice): Promise<Placed> {
    const { decision, needs, architecture } = choice;
    const answers = new Map<number, NodeReply>();
    if (decision.kind === "home") {
      const job = this.startOwn(needs);
      const end = this.inFlight.start(this.#parts.own, { ...needs, startedAtMs: this.#parts.nowMs() });
      return this.#atHome(choice, answers, homeReason[decision.reason], { job, end });
    }
    // It costs no question, and those who looked idle may turn out to be busier.
    const home = request.home === "avoid" ? undefined : choice.ranked.find((candidate) => candidate.home);
    // Who has refused is not asked again; those who come next are.
    for (let first = 0; first < choice.ranked.length; first += askedAtOnce) {
      const asked = choice.ranked.slice(first, first + askedAtOnce);
      const winner = await this.#askAll(
        { asked, home },
        { ...needs, uid: request.uid, architecture },
        request,
        answers,
      );
      if (winner === undefined) continue;
      const { job, end } = winner;
      if (job)
        return this.#atHome(choice, answers, "selected the home node: no other node is better", { job, end });
      return this.#elsewhere(choice, answers, winner);
    }
    const message = nowhereText(choice, answers);
    return {
      kind: "nowhere",
      message,
      passes: mayPass(choice, answers),
      why: () => whyTable(choice, { answers }),
    };
  }

  #atHome(choice: Choice, answers: Replies, reason: string, started: HomeJob): Placed {
    const outcome: Outcome = { answers, winner: { id: this.#parts.own, reason } };
    const { job } = started;
    const { end } = job;
    job.end = (nowMs) => {
      end(nowMs);
      started.end(nowMs);
    };
    return { kind: "home", job, why: () => whyTable(choice, outcome) };
  }

  #elsewhere(choice: Choice, answers: Replies, winner: Winner): Placed {
    const { candidate, reservation, end } = winner;
    const reason = `selected ${candidate.name}: lowest cost of the nodes that accepted`;
    const outcome: Outcome = { answers, winner: { id: candidate.id, reason } };
    return {
      kind: "node",
      member: candidate.id,
      name: candidate.name,
      reservation,
      end: () => end(this.#parts.nowMs()),
      why: () => whyTable(choice, outcome),
    };
  }

  async #askAll(
    { asked, home }: { asked: readonly Candidate[]; home: Candidate | undefined },
    ask: JobAsk,
    request: PlacementRequest,
    answers: Map<number, NodeReply>,
  ): Promise<Winner | undefined> {
    const { own, nowMs } = this.#parts;
    const [first] = asked;
    // Counted before it is sure, so that what is placed in the same moment looks further.
    const unsure = first && this.#count(first.id, ask);
    this.#asking += 1;
    const answered = await Promise.all(asked.map((one) => this.#answerOf(one, ask, answers)));
    this.#asking -= 1;
    unsure?.(nowMs());
    const heard = answered.filter((one) => one !== undefined);
    // Of many questions at once each holds places that most of them give back: others look busier than they are.
    const isFair = heard.length > 0 && this.#asking === 0;
    if (home !== undefined && isFair && !asked.includes(home)) heard.push(willingHome(home));
    const willing = heard
      .map((one) => ({ ...one, now: this.#estimateOf(one) }))
      // Home's memory may have been promised to others while answers were waited for.
      .filter(({ candidate, now }) => !candidate.home || request.memoryMiB === undefined || fits(now, ask))
      .map((one) => ({
        ...one,
        score: scoreOf(costOf(one.now, ask, one.candidate.serves), one.candidate.home, request),
      }))
      .toSorted((left, right) => left.score - right.score);
    const [best, ...rest] = willing;
    for (const { candidate, answer } of rest) this.#letGo(candidate.id, answer.reservation);
    if (best === undefined) return undefined;
    const { candidate, answer } = best;
    const { memoryMiB, cores } = ask;
    // Counted in this very moment, or others that are placed in it would see a home that is still idle.
    const job = candidate.id === own ? this.startOwn({ memoryMiB, cores }) : undefined;
    const end = this.inFlight.start(candidate.id, { memoryMiB, cores, startedAtMs: nowMs() });
    return { candidate, reservation: answer.reservation, job, end };
  }

  /** Counts a job that may come to run there. */
  #count(id: number, needs: JobNeeds): (nowMs: number) => void {
    if (id === this.#parts.own) return this.startOwn(needs).end;
    return this.inFlight.start(id, { ...needs, startedAtMs: this.#parts.nowMs() });
  }

  /** Home is looked at once more: others may have been placed there while answers were waited for. */
  #estimateOf({ candidate, answer }: Willing): Estimate {
    const { own, load, nowMs } = this.#parts;
    const known = candidate.id === own ? load(own, nowMs()) : undefined;
    return known === undefined ? answer.estimate : this.#reservations.estimate(known, nowMs());
  }

  /** Home agrees always: whether it is the place for the job, its cost says. */
  async #answerOf(
    candidate: Candidate,
    ask: JobAsk,
    answers: Map<number, NodeReply>,
  ): Promise<Willing | undefined> {
    try {
      const answer = candidate.home
        ? willingHome(candidate).answer
        : await this.#parts.ask(candidate.id, ask);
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
    if (member !== this.#parts.own) this.#parts.release(member, reservation);
  }
}

function willingHome(candidate: Candidate): Willing {
  return { candidate, answer: { kind: "accepted", reservation: 0, estimate: candidate.estimate } };
}

type Willing = { candidate: Candidate; answer: Reply & { kind: "accepted" } };
type HomeJob = { job: RunningJob; end: (nowMs: number) => void };
/** `job`: at home it runs already. */
type Winner = {
  candidate: Candidate;
  reservation: number;
  job: RunningJob | undefined;
  end: (nowMs: number) => void;
};

/** This node as the head and gossip know it. */
type Known = { member: PlacementMember | undefined; load: KnownLoad | undefined; leaving: boolean };

/** What gossip tells of this node's jobs, and of the room for others'. */
function reportOf(
  { guests, own, owedMiB }: { guests: number; own: number; owedMiB: number },
  { member, load, leaving }: Known,
): LocalJobsReport {
  const blocked = member?.guests !== true;
  const draining = leaving || member?.drained === true;
  const cores = load?.cores ?? 1;
  const left = guestLimit(cores, member?.jobLimit) - guests;
  // As many as keep its processors busy with one more waiting for each, the more so as jobs wait for their files now and then.
  const room = Math.ceil(2 * cores - (load?.runnable ?? 0) / 100);
  const freeSlots = blocked || draining ? 0 : Math.max(0, Math.min(left, room));
  return {
    jobsGuest: guests,
    jobsOwn: own,
    freeSlots,
    blocked,
    draining,
    memoryOwedMiB: Math.round(owedMiB),
  };
}
