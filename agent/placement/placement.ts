import { architectureOfMember } from "../../common/architecture.ts";
import type { JobsReport, KnownLoad } from "../../common/contract.ts";
import { messageOf } from "../../common/errors.ts";
import type { LocalJobsReport, Placed, PlacementMember, PlacementDeps, PlaceOptions } from "./deps.ts";
import {
  askedAtOnce,
  type Candidate,
  type Choice,
  choose,
  scoreOf,
  slotLimit,
  withoutBusyHome,
} from "./choose.ts";
import { ClusterView } from "./cluster-view.ts";
import { CommandMemory } from "./command-memory.ts";
import { type Estimate, fits } from "./estimate.ts";
import { InFlight } from "./in-flight.ts";
import { type Blocked, retryDelayMs, type WaitingJob, WaitingJobs } from "./queue.ts";
import { type JobNeeds, type PlacementRequest, unknownJobMiB } from "./request.ts";
import { type Reply, type Host, type JobAsk, Reservations, type RunningJob } from "./reserve.ts";
import { costOf } from "./score.ts";
import {
  type Replies,
  homeReason,
  lacksMemory,
  type NodeReply,
  mayPass,
  nowhereText,
  type Outcome,
  whyTable,
} from "./why.ts";

/** How long a job that should run remotely waits for a remote slot before it shares a CPU on its home node. */
const patienceMs = 2000;

/** A memory guess is limited to this share of the largest node's memory. */
const mostOfNode = 0.75;

/** Selects nodes for jobs submitted here, and handles reservation requests from other members. */
export class Placement {
  readonly #parts: PlacementDeps;
  readonly inFlight = new InFlight();
  readonly #reservations = new Reservations();
  readonly #memory = new CommandMemory();
  readonly #view: ClusterView;
  readonly #waiting: WaitingJobs;
  #lastOrder = 0;
  /** The number of placements that are waiting for replies from other nodes. */
  #asking = 0;
  #leaving = false;
  /** Called just before the load is reported, to refresh the resource usage of running jobs. */
  beforeLoadReport: () => void = () => undefined;

  constructor(parts: PlacementDeps) {
    this.#parts = parts;
    const estimate = this.#reservations.estimate.bind(this.#reservations);
    this.#view = new ClusterView({ ...parts, estimate });
    this.#waiting = new WaitingJobs(parts.sleep);
  }

  /** Waits for as long as a node may accept the job later; rejects only when the signal aborts. */
  async place(asked: PlacementRequest, options: PlaceOptions): Promise<Placed> {
    const architecture = asked.architecture ?? architectureOfMember(this.#parts.member(this.#parts.own));
    const request = { ...asked, architecture };
    const sized = this.#sized(request, options.command);
    if (request.home === "avoid") return await this.#placeOverflow(sized, options.signal);
    if (request.wait === "never") return (await this.#attempt(sized)).placed;
    if (request.wait === "now") return (await this.#attemptAtOnce(request, sized)).placed;
    const job = this.#waitingJob(request, sized, options.signal);
    const ahead = this.#waiting.ahead(job);
    const result = ahead === undefined || this.#isTooLarge(request) ? await job.attempt() : ahead;
    if (result.kind !== "blocked") return result;
    options.waits?.(`waiting: ${result.message}`);
    return await this.#waiting.wait(job, result);
  }

  /**
   * Handles another member's reservation request. Returns undefined if this node's own load or settings are not known
   * yet.
   */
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

  /**
   * Starts a remote job on its reservation. Returns undefined if that is unknown or expired, or if this node evicts
   * remote jobs.
   */
  claim(reservation: number, from: number): RunningJob | undefined {
    if (this.#parts.member(this.#parts.own)?.evicts) return undefined;
    return this.#reservations.claim(reservation, from, this.#parts.nowMs());
  }

  /** Records the start of a local job. */
  startOwn(needs: JobNeeds): RunningJob {
    return this.#reservations.startOwn(needs, this.#parts.own, this.#parts.nowMs());
  }

  /** Records the peak memory of a command's job. */
  remember(uid: number, command: string, peakMiB: number): void {
    this.#memory.remember(uid, command, peakMiB);
  }

  /** Marks this node as shutting down, so that it accepts no more remote jobs. */
  leave(): void {
    this.#leaving = true;
  }

  get guests(): number {
    return this.#reservations.guests;
  }

  /** Returns the number of remote jobs and reservations. The head waits until a drained node has none. */
  jobsReport(): JobsReport {
    const { own, member, nowMs } = this.#parts;
    const drained = member(own)?.drained === true;
    return { guests: this.guests + this.#reservations.promised(nowMs()), drained };
  }

  /** Returns the job counts for gossip. It is called just before the free memory is read. */
  ownJobs(): LocalJobsReport {
    this.beforeLoadReport();
    const { own, member, load, nowMs } = this.#parts;
    const counted = this.#reservations.report();
    return reportOf(counted, { member: member(own), load: load(own, nowMs()), leaving: this.#leaving });
  }

  #waitingJob(request: PlacementRequest, guessed: PlacementRequest, signal: AbortSignal): WaitingJob {
    const { uid, architecture, nodes, ticket, memoryMiB } = request;
    const untilMs = this.#parts.nowMs() + patienceMs;
    let sized = guessed;
    const attempt = async (): Promise<Placed | Blocked> => {
      const { placed, choice, answers, passes } = await (ticket?.isNeeded === true
        ? this.#attemptAtOnce(request, sized)
        : this.#attempt(sized));
      if (placed.kind !== "nowhere" || passes === undefined) return placed;
      if (memoryMiB === undefined && this.#parts.nowMs() >= untilMs) sized = this.#lowered(sized, choice);
      return { kind: "blocked", message: placed.message, lacksMemory: lacksMemory(choice, answers) };
    };
    this.#lastOrder += 1;
    const order = ticket === undefined ? this.#lastOrder : (ticket.order ??= this.#lastOrder);
    const key = `${uid} ${architecture} ${nodes?.join() ?? "*"}`;
    return { key, nodes, order, memoryMiB: memoryMiB ?? 0, ticket, signal, attempt };
  }

  /** Places a recipe line. It gains nothing by sharing a processor at home, so it retries other nodes for a moment. */
  async #placeOverflow(request: PlacementRequest, signal: AbortSignal): Promise<Placed> {
    const untilMs = this.#parts.nowMs() + patienceMs;
    for (let round = 0; ; round++) {
      const { placed, passes } = await this.#attempt(request, withoutBusyHome);
      if (placed.kind !== "nowhere") return placed;
      if (passes !== "refusals" || this.#parts.nowMs() >= untilMs)
        return (await this.#attempt(request)).placed;
      await this.#parts.sleep(retryDelayMs(round), signal);
    }
  }

  /** Places a job beyond the default slot limits. If that fails, it gives up the memory guess, and a needed job also exceeds other limits. */
  async #attemptAtOnce(request: PlacementRequest, sized: PlacementRequest): Promise<Attempt> {
    const first = await this.#attempt({ ...sized, exceeds: "default" });
    if (first.passes === undefined) return first;
    const exceeds = request.ticket?.isNeeded === true ? "any" : "default";
    return await this.#attempt({ ...request, memoryMiB: request.memoryMiB ?? 0, exceeds });
  }

  async #attempt(request: PlacementRequest, narrowed = (choice: Choice): Choice => choice): Promise<Attempt> {
    for (let amongAll = false; ; amongAll = true) {
      const choice = narrowed(this.#choose(request, amongAll));
      const answers = new Map<number, NodeReply>();
      const placed = await this.#carryOut(request, choice, answers);
      if (placed !== undefined) return { placed, choice, answers, passes: undefined };
      const failed = this.#failed(request, choice, answers);
      // A permanent rejection from a sample of the nodes does not speak for the others.
      if (amongAll || failed.passes !== undefined || choice.unseen === undefined) return failed;
    }
  }

  #failed(request: PlacementRequest, choice: Choice, answers: Replies): Attempt {
    const { memoryMiB } = choice.needs;
    const capacityMiB = this.#view.capacityMiB(choice, answers, this.#parts.nowMs());
    const isTooLarge = capacityMiB !== undefined && capacityMiB < memoryMiB;
    const message = isTooLarge
      ? `no node can accept the job: it needs ${memoryMiB} MiB of memory, and the largest machine that may run it has ${capacityMiB} MiB for jobs`
      : nowhereText(choice, answers);
    const placed: Placed = { kind: "nowhere", message, why: () => whyTable(choice, { answers }) };
    // The home node's last slot may have been taken while the replies were awaited.
    const lostHome = request.home !== "avoid" && choice.ranked.some(({ home }) => home);
    const passes = lostHome ? "refusals" : mayPass(choice, answers);
    return { placed, choice, answers, passes: capacityMiB === undefined || isTooLarge ? undefined : passes };
  }

  #isTooLarge(request: PlacementRequest): boolean {
    if (request.memoryMiB === undefined) return false;
    const capacityMiB = this.#view.capacityMiB(this.#choose(request, false), new Map(), this.#parts.nowMs());
    return (capacityMiB ?? 0) < request.memoryMiB;
  }

  /** mpmake has its own local slots, so its recipe lines need none. */
  #isHomeFull({ home, exceeds }: PlacementRequest): boolean {
    const { own, load, nowMs } = this.#parts;
    const limit = slotLimit(load(own, nowMs())?.cores ?? 1, undefined, exceeds);
    return home !== "avoid" && this.#reservations.own >= limit;
  }

  /**
   * Chooses from a random sample in a large cluster. It considers all nodes if no remote node in the sample can accept
   * the job, for example because only a few have enough memory.
   */
  #choose(request: PlacementRequest, amongAll: boolean): Choice {
    const { own, chance, nowMs } = this.#parts;
    const isHomeFull = this.#isHomeFull(request);
    const chooser = { home: own, inFlight: this.inFlight, isHomeFull, nowMs: nowMs(), chance };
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

  /**
   * Adds a memory guess from the command's earlier jobs. The guess is capped, so that it cannot exclude the largest
   * node.
   */
  #sized(request: PlacementRequest, command: string | undefined): PlacementRequest {
    if (request.memoryMiB !== undefined || command === undefined) return request;
    const expected = this.#memory.expected(request.uid, command);
    if (expected === undefined) return request;
    const enoughMiB = Math.ceil(expected / mostOfNode);
    const largestMiB = this.#view.largestRoomMiB(enoughMiB, this.#parts.nowMs(), request);
    return { ...request, memoryMiB: Math.min(expected, Math.floor(largestMiB * mostOfNode)) };
  }

  /** The system or files in RAM can leave an idle node less memory than a guess, and the job would then wait forever. */
  #lowered(request: PlacementRequest, choice: Choice): PlacementRequest {
    if (choice.needs.memoryMiB <= unknownJobMiB) return request;
    const roomMiB = this.#view.roomWithoutJobsMiB(choice, this.#parts.nowMs());
    if (roomMiB === undefined || roomMiB < unknownJobMiB) return request;
    return { ...request, memoryMiB: Math.min(choice.needs.memoryMiB, roomMiB) };
  }

  /** Returns undefined if no node accepts the job. The replies are added to `answers`. */
  async #carryOut(
    request: PlacementRequest,
    choice: Choice,
    answers: Map<number, NodeReply>,
  ): Promise<Placed | undefined> {
    const { decision, needs, architecture } = choice;
    const { uid, exceeds } = request;
    if (decision.kind === "home") {
      const job = this.startOwn(needs);
      const end = this.inFlight.start(this.#parts.own, { ...needs, startedAtMs: this.#parts.nowMs() });
      return this.#atHome(choice, answers, homeReason[decision.reason], { job, end });
    }
    const ask: JobAsk = { ...needs, uid, architecture, ...(exceeds && { exceeds }) };
    // In a burst, the other candidates are the first choices of other jobs, and extra reservations would make all nodes look busy.
    const isBurst = this.#asking > 0;
    // The home node stays a candidate: it needs no query, and nodes that looked idle may turn out to be busier.
    const home = request.home === "avoid" || isBurst ? undefined : choice.ranked.find((one) => one.home);
    // Query the candidates in groups, best first, until one accepts.
    for (let first = 0; first < choice.ranked.length;) {
      const asked = choice.ranked.slice(first, first + (isBurst && first === 0 ? 1 : askedAtOnce));
      first += asked.length;
      const winner = await this.#askAll({ asked, home }, ask, request, answers);
      if (winner === undefined) continue;
      const { job, end } = winner;
      if (job)
        return this.#atHome(choice, answers, "selected the home node: no other node is better", { job, end });
      return this.#elsewhere(choice, answers, winner);
    }
    return undefined;
  }

  #atHome(choice: Choice, answers: Replies, reason: string, started: HomeJob): Placed {
    const outcome: Outcome = { answers, winner: { id: this.#parts.own, reason } };
    const { job } = started;
    const { end } = job;
    job.end = (nowMs) => {
      end(nowMs);
      started.end(nowMs);
      this.#waiting.wake(this.#parts.member(this.#parts.own)?.name ?? "");
    };
    return { kind: "home", job, why: () => whyTable(choice, outcome) };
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
        end(this.#parts.nowMs());
        // If the job was never sent, its reservation would occupy the slot until it expires.
        this.#letGo(candidate.id, reservation);
        this.#waiting.wake(candidate.name);
      },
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
    const sentBefore = new Map(asked.map(({ id }) => [id, this.inFlight.coresOn(id)]));
    // Count the job on the best candidate provisionally, so that concurrent placements prefer other nodes.
    const unsure = first && this.#count(first.id, ask);
    this.#asking += 1;
    const answered = await Promise.all(asked.map((one) => this.#answerOf(one, ask, answers)));
    this.#asking -= 1;
    unsure?.(nowMs());
    const heard = answered.filter((one) => one !== undefined);
    if (home !== undefined && heard.length > 0 && !asked.includes(home)) heard.push(willingHome(home));
    const willing = heard
      .map((one) => ({ ...one, now: this.#estimateOf(one, sentBefore.get(one.candidate.id) ?? 0) }))
      // Home's slots and memory may have been given to others while the replies were awaited.
      .filter(
        ({ candidate, now }) =>
          !candidate.home ||
          (!this.#isHomeFull(request) && (request.memoryMiB === undefined || fits(now, ask))),
      )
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
    // Count the job synchronously, or concurrent placements would still see an idle home node.
    const job = candidate.id === own ? this.startOwn({ memoryMiB, cores }) : undefined;
    const end = this.inFlight.start(candidate.id, { memoryMiB, cores, startedAtMs: nowMs() });
    return { candidate, reservation: answer.reservation, job, end };
  }

  /** Provisionally counts a job on a node, and returns the function that removes it again. */
  #count(id: number, needs: JobNeeds): (nowMs: number) => void {
    if (id === this.#parts.own) return this.startOwn(needs).end;
    return this.inFlight.start(id, { ...needs, startedAtMs: this.#parts.nowMs() });
  }

  /** Corrects a reply for the jobs that this member has placed on the node since the request, when they used `coresBefore` cores there. */
  #estimateOf({ candidate, answer }: Willing, coresBefore: number): Estimate {
    const { own, load, nowMs } = this.#parts;
    const known = candidate.id === own ? load(own, nowMs()) : undefined;
    if (known !== undefined) return this.#reservations.estimate(known, nowMs());
    const runnable = answer.estimate.runnable + this.inFlight.coresOn(candidate.id) - coresBefore;
    return { ...answer.estimate, runnable: Math.max(0, runnable) };
  }

  /** Queries a candidate and records its reply. The home node always accepts, and competes only by its cost. */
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

/** `passes`: why a job that got no node may get one later. Undefined: it has one, or never will. */
type Attempt = {
  placed: Placed;
  choice: Choice;
  answers: Replies;
  passes: "refusals" | "failures" | undefined;
};
type Willing = { candidate: Candidate; answer: Reply & { kind: "accepted" } };
type HomeJob = { job: RunningJob; end: (nowMs: number) => void };
/** The selected node. `job` is set for the home node, where the job already counts as running. */
type Winner = {
  candidate: Candidate;
  reservation: number;
  job: RunningJob | undefined;
  end: (nowMs: number) => void;
};

/** This node's settings from the head, and its load from gossip. */
type Known = { member: PlacementMember | undefined; load: KnownLoad | undefined; leaving: boolean };

/** Builds the gossip report of this node's jobs and its free slots for remote jobs. */
function reportOf(
  { guests, own, owedMiB }: { guests: number; own: number; owedMiB: number },
  { member, load, leaving }: Known,
): LocalJobsReport {
  const blocked = member?.guests !== true;
  const draining = leaving || member?.drained === true;
  const cores = load?.cores ?? 1;
  const left = slotLimit(cores, member?.jobLimit) - guests;
  // Allow two runnable tasks per core, so that the cores stay busy while jobs wait for files.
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
