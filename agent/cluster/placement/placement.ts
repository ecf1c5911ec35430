import { architectureOfMember } from "../../../common/architecture.ts";
import type { JobsReport } from "../../../common/contract.ts";
import { askedAtOnce, type Choice, type Chooser, choose, withoutBusyHome } from "./choose.ts";
import { ClusterView } from "./cluster-view.ts";
import { CommandMemory } from "./command-memory.ts";
import type { LocalJobsReport, Placed, PlacementDeps, PlaceOptions } from "./deps.ts";
import { InFlight } from "./in-flight.ts";
import { reportOf } from "./jobs-report.ts";
import { askOf, Negotiation } from "./negotiation.ts";
import { type Attempt, type Inquiry, QueueAttempts } from "./queue-attempts.ts";
import { queueNumber, retryDelayMs, type WaitingJob, WaitingJobs } from "./queue.ts";
import {
  absences,
  type JobNeeds,
  mostOfNode,
  needsOf,
  outlastsAbsence,
  passingRefusals,
  type PlacementRefusal,
  type PlacementRequest,
  type Turn,
} from "./request.ts";
import { type Reply, type Host, type JobAsk, Reservations, type RunningJob } from "./reserve.ts";
import {
  type Replies,
  lacksGuessedMemory,
  type NodeReply,
  mayPass,
  nowhereText,
  refusalsOf,
  tooManyCoresText,
  whyTable,
} from "./why.ts";

/** How long a job waits for other nodes before it runs on a busy home node (`#placeOverflow`). */
const patienceMs = 2000;

/** An agent that has just started gets this long to learn which nodes are alive. */
const listeningMs = 5000;

/** Selects nodes for jobs submitted here, and handles reservation requests from other members. */
export class Placement {
  readonly #deps: PlacementDeps;
  readonly inFlight = new InFlight();
  readonly #reservations = new Reservations();
  readonly #memory = new CommandMemory();
  readonly #queued: QueueAttempts;
  readonly #view: ClusterView;
  readonly #waiting: WaitingJobs;
  readonly #negotiation: Negotiation;
  readonly #startedAtMs: number;
  #lastOrder = 0;
  #leaving = false;
  /** Called just before the load is reported, to refresh the resource usage of running jobs. */
  beforeLoadReport: () => void = () => undefined;

  constructor(deps: PlacementDeps) {
    this.#deps = deps;
    this.#startedAtMs = deps.nowMs();
    const estimate = this.#reservations.estimate.bind(this.#reservations);
    this.#view = new ClusterView({ ...deps, estimate });
    this.#queued = new QueueAttempts({
      ...deps,
      view: this.#view,
      waitlist: this.#reservations.waitlist,
      attempt: (request) => this.#attempt(request),
      askFullNodes: (request, ids) => this.#askFullNodes(request, ids),
    });
    this.#waiting = new WaitingJobs(
      deps.sleep,
      (node, queue) => this.#queued.decline(node, queue),
      (queue) => {
        this.#queued.end(queue);
        this.#offerSlot();
      },
    );
    this.#negotiation = new Negotiation(deps, this.inFlight, this.#reservations, {
      homeRefusal: (request) => this.#homeRefusal(request),
      slotFreed: (node) => this.#waiting.wake(node),
    });
    this.#reservations.onEnd = () => {
      this.#waiting.wake(deps.member(deps.own)?.name ?? "");
      this.#offerSlot();
    };
  }

  /**
   * Selects a node for a job. By default, the job waits as long as some node may accept it later. The promise rejects
   * only if the signal aborts.
   */
  async place(asked: PlacementRequest, options: PlaceOptions): Promise<Placed> {
    const architecture = asked.architecture ?? architectureOfMember(this.#deps.member(this.#deps.own));
    const request = this.#sized({ ...asked, architecture }, options.command);
    if (request.home === "avoid") return await this.#placeOverflow(request, options.signal);
    if (request.wait === "now") return await this.#placeNow(request);
    const job = this.#waitingJob(request, options.signal);
    if (request.wait === "never") return await this.#foresee(request, job);
    const ahead = this.#waiting.ahead(job);
    const result = ahead === undefined || this.#isTooLarge(request) ? await job.attempt() : ahead;
    if (result.kind !== "blocked") return result;
    // A short outage of the network must not send a whole queue to the head.
    if (job.ticket !== undefined && result.leavesHead && request.isDetached === true)
      job.ticket.awaitsNodes = true;
    if (job.ticket !== undefined) job.ticket.blocked = () => this.#waiting.ahead(job);
    options.waits?.(`waiting: ${result.message}`, result.isGuess);
    return await this.#waiting.wait(job, result);
  }

  /**
   * Handles another member's reservation request. Returns undefined if this node's own load or settings are not known
   * yet.
   */
  answer(ask: JobAsk, from: number): Reply | undefined {
    const host = this.#host();
    if (host === undefined) return undefined;
    const architecture = ask.architecture ?? architectureOfMember(this.#deps.member(from));
    const reply = this.#reservations.ask({ ...ask, architecture }, from, host, this.#deps.nowMs());
    this.#offerSlot();
    return reply;
  }

  release(reservation: number, from: number): void {
    this.#reservations.release(reservation, from);
    this.#offerSlot();
  }

  /** Handles another member's offer of a slot for one of this member's queues. */
  offered(queue: number, from: number): void {
    this.#waiting.offered(queue, from);
  }

  /** Handles another member's reply that its queue does not take the offered slot. */
  declined(queue: number, from: number): void {
    this.#reservations.waitlist.remove({ from, queue });
    this.#offerSlot();
  }

  /**
   * Records the start of a remote job that has a reservation. Returns undefined if the reservation is unknown or has
   * expired, or if this node is evicting remote jobs.
   */
  claim(reservation: number, from: number): RunningJob | undefined {
    if (this.#deps.member(this.#deps.own)?.evicts) return undefined;
    return this.#reservations.claim(reservation, from, this.#deps.nowMs());
  }

  /**
   * Records a job that runs here without having been placed, such as one that has outlived the previous agent. It gets
   * its `needs` even if they exceed what is free. `from` is the member that has submitted it.
   */
  adopt(needs: JobNeeds, from = this.#deps.own): RunningJob {
    const { own, nowMs } = this.#deps;
    return this.#reservations.startOwn(needs, from, nowMs(), from !== own);
  }

  /** Records the peak memory of a command's job. */
  remember(uid: number, command: string, peakMiB: number): void {
    this.#memory.remember(uid, command, peakMiB);
  }

  /** Marks this node as shutting down, so that it accepts no more remote jobs. */
  leave(): void {
    this.#leaving = true;
  }

  /** The number of jobs that were submitted here and run here. */
  get ownRunning(): number {
    return this.#reservations.own;
  }

  get guests(): number {
    return this.#reservations.guests;
  }

  /**
   * Returns the number of remote jobs and reservations on this node. During a drain, the head waits until this number
   * is 0.
   */
  jobsReport(): JobsReport {
    const { own, member, nowMs } = this.#deps;
    const drained = member(own)?.drained === true;
    return { guests: this.guests + this.#reservations.promised(nowMs()), drained };
  }

  /** Returns the job counts that gossip sends to the other members. Call this just before reading the free memory. */
  ownJobs(): LocalJobsReport {
    // Memory also becomes free, and offers and reservations expire, without any event.
    this.#offerSlot();
    this.beforeLoadReport();
    const { own, member, load, nowMs } = this.#deps;
    const counted = this.#reservations.report();
    return reportOf(counted, { member: member(own), load: load(own, nowMs()), leaving: this.#leaving });
  }

  async #placeNow(request: PlacementRequest): Promise<Placed> {
    const { placed, passes } = await this.#attemptAtOnce(request);
    // Without `ahead`, the caller would run the job on the head, although the nodes are only busy.
    const isBusy = passes !== undefined && this.#leavesHome(request) === "head";
    return placed.kind === "nowhere" && isBusy ? { ...placed, ahead: 0 } : placed;
  }

  /** Returns what would happen to a job, without giving it a position in any queue. */
  async #foresee(request: PlacementRequest, job: WaitingJob): Promise<Placed> {
    let result = await this.#attempt(request);
    if (result.passes !== undefined && request.isNested === true)
      result = await this.#attemptAtOnce(request, true);
    else if (result.passes !== undefined && needsOf(request).script !== undefined) {
      const ids = result.choice.excluded.flatMap(({ id, refusal }) => (refusal === "memory" ? id : []));
      const second = await this.#askFullNodes(request, ids.slice(0, askedAtOnce));
      if (second.placed !== undefined) return second.placed;
    }
    const { placed, passes } = result;
    return placed.kind === "nowhere" && passes !== undefined
      ? { ...placed, ahead: this.#waiting.count(job) }
      : placed;
  }

  #waitingJob(request: PlacementRequest, signal: AbortSignal): WaitingJob {
    const { uid, architecture, nodes, ticket, isNested = false, isDetached = false } = request;
    const { nowMs } = this.#deps;
    // A node can refuse only the detached jobs, which must not block the others.
    const key = `${uid} ${architecture} ${nodes?.join() ?? "*"} ${isNested} ${isDetached} ${sizeClassOf(needsOf(request))}`;
    const queue = queueNumber(key);
    const submittedAtMs = ticket === undefined ? nowMs() : (ticket.submittedAtMs ??= nowMs());
    // An attempt can take seconds, so each request reads the clock.
    const turn: Turn = {
      queue,
      get waitedMs() {
        return nowMs() - submittedAtMs;
      },
    };
    const attempt: WaitingJob["attempt"] = async (offers) => {
      const { placed, choice, answers, passes } = await (ticket?.isNeeded === true
        ? this.#attemptAtOnce(request, true)
        : offers === undefined
          ? this.#attempt({ ...request, turn })
          : this.#queued.attempt({ ...request, turn, isUrgent: isNested }, offers));
      if (placed.kind !== "nowhere" || passes === undefined) return placed;
      const isGuess = choice.needs.script !== undefined && lacksGuessedMemory(choice, answers);
      const refusals = refusalsOf(choice, answers).map(({ refusal }) => refusal);
      const isBusy = refusals.some((refusal) => passingRefusals.has(refusal) && !absences.has(refusal));
      return {
        kind: "blocked",
        message: placed.message,
        isGuess,
        isAway: placed.isAway === true && !isBusy,
        leavesHead: isBusy && refusals.includes("head"),
      };
    };
    this.#lastOrder += 1;
    const order = ticket === undefined ? this.#lastOrder : (ticket.order ??= this.#lastOrder);
    return { key, queue, nodes, order, ticket, signal, attempt };
  }

  async #askFullNodes(request: PlacementRequest, ids: readonly number[]): Promise<Inquiry> {
    const { own, member, nowMs } = this.#deps;
    const nodes = ids.flatMap((id) => (id === own ? [] : (member(id)?.name ?? [])));
    const chooser = { ...this.#chooser(request), knownRefusal: () => undefined, asksFullNodes: true };
    const choice = choose(request, this.#view.all(nowMs(), nodes), chooser);
    const answers = new Map<number, NodeReply>();
    return { placed: await this.#negotiation.carryOut(request, choice, answers), choice, answers };
  }

  /**
   * Places a job that mpmake submits when all local CPUs are busy. Running the job on the home node would not speed up
   * the build, so the other nodes are retried for up to `patienceMs` first.
   */
  async #placeOverflow(request: PlacementRequest, signal: AbortSignal): Promise<Placed> {
    const untilMs = this.#deps.nowMs() + patienceMs;
    for (let round = 0; ; round++) {
      const { placed, passes } = await this.#attempt(request, withoutBusyHome);
      if (placed.kind !== "nowhere") return placed;
      if (passes !== "refusals" || this.#deps.nowMs() >= untilMs)
        return (await this.#attempt(request)).placed;
      await this.#deps.sleep(retryDelayMs(round), signal);
    }
  }

  /**
   * Places a job that must start now, ignoring the default slot limits. If the first attempt fails for a temporary
   * reason, a second attempt ignores reserved cores and the estimate of its memory. If a running job depends on this job,
   * the second attempt also ignores the administrator's job limits.
   */
  async #attemptAtOnce(request: PlacementRequest, isNeeded = false): Promise<Attempt> {
    const first = await this.#attempt({ ...request, exceeds: "default" });
    if (first.passes === undefined) return first;
    const guess = { memoryMiB: 0, script: 0 };
    return await this.#attempt({ ...request, guess, isUrgent: true, exceeds: isNeeded ? "any" : "default" });
  }

  /**
   * Returns why a job starts on its home node only if it can never start elsewhere. The head has another system than the nodes, so a
   * choice by load would let the load decide the result. A drained node has accepted the job before its drain.
   */
  #leavesHome({ home, nodes, uid, exceeds }: PlacementRequest): PlacementRequest["leavesHome"] {
    const { own, member, knowsUser } = this.#deps;
    const { name = "", role, closed } = member(own) ?? {};
    if (role === "head" && home === "prefer" && knowsUser(uid) && nodes?.includes(name) !== false)
      return "head";
    return closed !== undefined && home !== "avoid" && exceeds === undefined ? "draining" : undefined;
  }

  async #attempt(request: PlacementRequest, narrowed = (choice: Choice): Choice => choice): Promise<Attempt> {
    const leavesHome = this.#leavesHome(request);
    if (leavesHome === undefined) return await this.#attemptOnce(request, narrowed);
    const elsewhere = await this.#attemptOnce({ ...request, leavesHome }, narrowed);
    const { placed, choice, answers, passes } = elsewhere;
    if (placed.kind !== "nowhere" || passes !== undefined || outlastsAbsence(request, placed))
      return elsewhere;
    const isListening = this.#deps.nowMs() - this.#startedAtMs < listeningMs;
    if (isListening && choice.excluded.some(({ refusal }) => refusal === "unheard"))
      return { ...elsewhere, passes: "refusals" };
    const atHome = await this.#attemptOnce(request, narrowed);
    const hasNodes = answers.size > 0 || choice.excluded.length > 1;
    if (atHome.placed.kind !== "home" || leavesHome !== "head" || !hasNodes) return atHome;
    return { ...atHome, placed: { ...atHome.placed, reason: placed.message } };
  }

  async #attemptOnce(request: PlacementRequest, narrowed: (choice: Choice) => Choice): Promise<Attempt> {
    for (let amongAll = false; ; amongAll = true) {
      const choice = narrowed(this.#choose(request, amongAll));
      const answers = new Map<number, NodeReply>();
      const placed = await this.#negotiation.carryOut(request, choice, answers);
      if (placed !== undefined) return { placed, choice, answers, passes: undefined };
      const failed = this.#failed(request, choice, answers);
      // If only a random sample of the nodes was tried and all rejected the job permanently, try again with all nodes.
      if (amongAll || failed.passes !== undefined || choice.unseen === undefined) return failed;
    }
  }

  #failed(request: PlacementRequest, choice: Choice, answers: Replies): Attempt {
    const { memoryMiB } = choice.needs;
    const capacityMiB = this.#view.capacityMiB(choice, answers, this.#deps.nowMs());
    const isTooLarge = capacityMiB !== undefined && capacityMiB < memoryMiB;
    const message = isTooLarge
      ? `no node can accept the job: it needs ${memoryMiB} MiB of memory, and the largest machine that may run it has ${capacityMiB} MiB for jobs`
      : (this.#tooManyCoresText(choice) ?? nowhereText(choice, answers));
    // The head is blocked for good.
    const isAway = refusalsOf(choice, answers).some(
      ({ id, refusal }) => absences.has(refusal) && this.#deps.member(id)?.role !== "head",
    );
    const placed: Placed = {
      kind: "nowhere",
      message,
      isAway,
      why: (width) => whyTable(choice, { answers }, width),
    };
    // If the home node was a candidate, another job took the home node's last slot or memory during the requests. That
    // is temporary, so a retry may succeed.
    const lostHome = request.home !== "avoid" && choice.ranked.some(({ home }) => home);
    const passes = lostHome ? "refusals" : mayPass(choice, answers);
    return { placed, choice, answers, passes: capacityMiB === undefined || isTooLarge ? undefined : passes };
  }

  #tooManyCoresText({ ranked, excluded, needs }: Choice): string | undefined {
    if (ranked.length > 0 || excluded.some(({ refusal }) => passingRefusals.has(refusal))) return undefined;
    const { load, nowMs } = this.#deps;
    const sizes = excluded.flatMap(({ id, refusal }) =>
      refusal === "small" ? (load(id, nowMs())?.cores ?? []) : [],
    );
    return sizes.length === 0 ? undefined : tooManyCoresText(needs.cores, Math.max(...sizes));
  }

  #isTooLarge(request: PlacementRequest): boolean {
    if (request.memoryMiB === undefined) return false;
    const capacityMiB = this.#view.capacityMiB(this.#choose(request, false), new Map(), this.#deps.nowMs());
    return (capacityMiB ?? 0) < request.memoryMiB;
  }

  /**
   * Ranks the nodes for a job. In a large cluster, only a random sample is ranked. All nodes are ranked if no remote
   * node in the sample can accept the job, for example because only a few nodes have enough memory.
   */
  #choose(request: PlacementRequest, amongAll: boolean): Choice {
    const chooser = this.#chooser(request);
    const some = amongAll ? [] : this.#view.some(chooser.nowMs, request);
    const choice = choose(request, some, chooser);
    if (choice.ranked.some(({ home }) => !home))
      return { ...choice, unseen: this.#deps.members().length - some.length };
    return choose(request, this.#view.all(chooser.nowMs, request.nodes), chooser);
  }

  #chooser(request: PlacementRequest): Chooser {
    const { own, chance, nowMs } = this.#deps;
    const knownRefusal = (id: number): PlacementRefusal | undefined =>
      id === own ? this.#homeRefusal(request) : this.#queued.refusalOf(request, id);
    return { home: own, inFlight: this.inFlight, knownRefusal, nowMs: nowMs(), chance };
  }

  /** A job with `home: "avoid"` needs nothing here, because mpmake limits its local jobs itself. */
  #homeRefusal(request: PlacementRequest): PlacementRefusal | undefined {
    if (request.leavesHome !== undefined) return request.leavesHome;
    const { own, nowMs } = this.#deps;
    const host = request.home === "avoid" ? undefined : this.#host();
    return host && this.#reservations.ownRefusal(askOf(request, own), own, host, nowMs());
  }

  #offerSlot(): void {
    const host = this.#reservations.waitlist.isEmpty ? undefined : this.#host();
    const next = host && this.#reservations.nextOffer(host, this.#deps.nowMs());
    if (next !== undefined) this.#deps.offer(next.from, next.queue);
  }

  #host(): Host | undefined {
    const { own, knowsUser, canAdopt, nowMs } = this.#deps;
    const [load, member] = [this.#deps.load(own, nowMs()), this.#deps.member(own)];
    if (load === undefined || member === undefined) return undefined;
    return { ...member, load, leaving: this.#leaving, knowsUser, canAdopt };
  }

  /**
   * If the request specifies no memory, adds an estimate from earlier jobs of the same command. The estimate is capped,
   * so that the job still fits on the largest node.
   */
  #sized(request: PlacementRequest, command: string | undefined): PlacementRequest {
    if (request.memoryMiB !== undefined || command === undefined) return request;
    const expected = this.#memory.expected(request.uid, command);
    if (expected === undefined) return request;
    const enoughMiB = Math.ceil(expected / mostOfNode);
    const largest = (scope: PlacementRequest): number =>
      this.#view.largestRoomMiB(enoughMiB, this.#deps.nowMs(), scope);
    // An estimate must not send a job to the head.
    const ofNodesMiB = this.#leavesHome(request) === "head" ? largest({ ...request, leavesHome: "head" }) : 0;
    const largestMiB = ofNodesMiB > 0 ? ofNodesMiB : largest(request);
    const memoryMiB = Math.min(expected, Math.floor(largestMiB * mostOfNode));
    return { ...request, guess: { memoryMiB, script: queueNumber(`${request.uid} ${command}`) } };
  }
}

/**
 * Returns a name for needs that are so alike that their jobs can share a queue. Declared sizes are rounded to a quarter
 * of a doubling, so that a thousand different ones do not make a thousand queues.
 */
function sizeClassOf({ reservedCores, reservesMemory, memoryMiB, script }: JobNeeds): string {
  return [reservedCores, reservesMemory && Math.ceil(4 * Math.log2(memoryMiB)), script].join();
}
