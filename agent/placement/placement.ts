import { architectureOfMember } from "../../common/architecture.ts";
import type { JobsReport } from "../../common/contract.ts";
import { type Choice, type Chooser, choose, withoutBusyHome } from "./choose.ts";
import { ClusterView } from "./cluster-view.ts";
import { CommandMemory } from "./command-memory.ts";
import type { LocalJobsReport, Placed, PlacementDeps, PlaceOptions } from "./deps.ts";
import { Enrolments } from "./enrolments.ts";
import { InFlight } from "./in-flight.ts";
import { reportOf } from "./jobs-report.ts";
import { Negotiation } from "./negotiation.ts";
import { queueNumber, retryDelayMs, type WaitingJob, WaitingJobs } from "./queue.ts";
import { type JobNeeds, type PlacementRequest, type Turn, unknownJobMiB } from "./request.ts";
import { type Reply, type Host, type JobAsk, Reservations, type RunningJob } from "./reserve.ts";
import { waitsInTurn } from "./waitlist.ts";
import { type Replies, lacksMemory, type NodeReply, mayPass, nowhereText, whyTable } from "./why.ts";

/**
 * How long a job waits for other nodes before it runs on a busy home node (`#placeOverflow`), or before its memory
 * estimate is lowered (`#lowered`).
 */
const patienceMs = 2000;

/**
 * The memory that is estimated from a command's earlier jobs is capped at this fraction of the largest node's memory.
 */
const mostOfNode = 0.75;

/** Selects nodes for jobs submitted here, and handles reservation requests from other members. */
export class Placement {
  readonly #deps: PlacementDeps;
  readonly inFlight = new InFlight();
  readonly #reservations = new Reservations();
  readonly #memory = new CommandMemory();
  readonly #enrolments = new Enrolments();
  readonly #view: ClusterView;
  readonly #waiting: WaitingJobs;
  readonly #negotiation: Negotiation;
  #lastOrder = 0;
  #leaving = false;
  /** Called just before the load is reported, to refresh the resource usage of running jobs. */
  beforeLoadReport: () => void = () => undefined;

  constructor(deps: PlacementDeps) {
    this.#deps = deps;
    const estimate = this.#reservations.estimate.bind(this.#reservations);
    this.#view = new ClusterView({ ...deps, estimate });
    this.#waiting = new WaitingJobs(deps.sleep, (node, queue) => this.#decline(node, queue));
    this.#negotiation = new Negotiation(deps, this.inFlight, this.#reservations, (node) =>
      this.#waiting.wake(node),
    );
  }

  /**
   * Selects a node for a job. By default, the job waits as long as some node may accept it later. The promise rejects
   * only if the signal aborts.
   */
  async place(asked: PlacementRequest, options: PlaceOptions): Promise<Placed> {
    const architecture = asked.architecture ?? architectureOfMember(this.#deps.member(this.#deps.own));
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
    const job = this.#reservations.claim(reservation, from, this.#deps.nowMs());
    if (job === undefined) return undefined;
    const { end } = job;
    job.end = (nowMs) => {
      end(nowMs);
      this.#offerSlot();
    };
    return job;
  }

  /** Records the start of a local job. */
  startOwn(needs: JobNeeds): RunningJob {
    return this.#reservations.startOwn(needs, this.#deps.own, this.#deps.nowMs());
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

  #waitingJob(request: PlacementRequest, guessed: PlacementRequest, signal: AbortSignal): WaitingJob {
    const { uid, architecture, nodes, ticket, memoryMiB } = request;
    const { nowMs } = this.#deps;
    const key = `${uid} ${architecture} ${nodes?.join() ?? "*"}`;
    const queue = queueNumber(key);
    const submittedAtMs = ticket === undefined ? nowMs() : (ticket.submittedAtMs ??= nowMs());
    // An attempt can take seconds, so each request reads the clock.
    const turn: Turn = {
      queue,
      get waitedMs() {
        return nowMs() - submittedAtMs;
      },
    };
    const untilMs = nowMs() + patienceMs;
    let sized = guessed;
    const attempt: WaitingJob["attempt"] = async (offers) => {
      const { placed, choice, answers, passes } = await (ticket?.isNeeded === true
        ? this.#attemptAtOnce(request, sized)
        : this.#attemptInTurn({ ...sized, turn }, offers));
      if (placed.kind !== "nowhere" || passes === undefined) return placed;
      if (memoryMiB === undefined && nowMs() >= untilMs) sized = this.#lowered(sized, choice);
      return { kind: "blocked", message: placed.message, lacksMemory: lacksMemory(choice, answers) };
    };
    this.#lastOrder += 1;
    const order = ticket === undefined ? this.#lastOrder : (ticket.order ??= this.#lastOrder);
    return { key, queue, nodes, order, memoryMiB: memoryMiB ?? 0, ticket, signal, attempt };
  }

  /**
   * Tries to place a job that may wait. A job that is already in a queue, and so has `offers`, also asks nodes that seem
   * full: those that have offered a slot, and some that do not have the queue on their waitlist yet.
   */
  async #attemptInTurn(request: PlacementRequest & { turn: Turn }, offers?: Set<number>): Promise<Attempt> {
    const first = await this.#attempt(request);
    if (offers === undefined || first.passes === undefined) return first;
    const { own, member, nowMs } = this.#deps;
    const { queue } = request.turn;
    const offered = [...offers];
    offers.clear();
    const full = first.choice.excluded.filter(({ id, refusal }) => id !== own && waitsInTurn(refusal));
    const ids = [...offered, ...this.#enrolments.takeDue(queue, full, nowMs())];
    if (ids.length === 0) return first;
    const nodes = ids.flatMap((id) => member(id)?.name ?? []);
    const chooser = { ...this.#chooser(request), asksFullNodes: true };
    const choice = choose(request, this.#view.all(nowMs(), nodes), chooser);
    const answers = new Map<number, NodeReply>();
    const placed = await this.#negotiation.carryOut(request, choice, answers);
    for (const id of ids.filter((each) => !answers.has(each))) {
      // The next job of the queue gets what this one did not need.
      if (placed !== undefined && offered.includes(id)) offers.add(id);
      else if (offered.includes(id)) this.#decline(id, queue);
      else if (placed !== undefined) this.#enrolments.forget(queue, id);
    }
    if (placed?.kind !== "node") return first;
    this.#enrolments.forget(queue, placed.member);
    return { placed, choice, answers, passes: undefined };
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
   * reason, a second attempt ignores the estimated memory requirement. If a running job depends on this job, the second
   * attempt also ignores the administrator's job limits.
   */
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
      : nowhereText(choice, answers);
    const placed: Placed = { kind: "nowhere", message, why: (width) => whyTable(choice, { answers }, width) };
    // If the home node was a candidate, another job took the home node's last slot or memory during the requests. That
    // is temporary, so a retry may succeed.
    const lostHome = request.home !== "avoid" && choice.ranked.some(({ home }) => home);
    const passes = lostHome ? "refusals" : mayPass(choice, answers);
    return { placed, choice, answers, passes: capacityMiB === undefined || isTooLarge ? undefined : passes };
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
    const isHomeFull = this.#negotiation.isHomeFull(request);
    return { home: own, inFlight: this.inFlight, isHomeFull, nowMs: nowMs(), chance };
  }

  #offerSlot(): void {
    const host = this.#reservations.waitlist.isEmpty ? undefined : this.#host();
    const next = host && this.#reservations.nextOffer(host, this.#deps.nowMs());
    if (next !== undefined) this.#deps.offer(next.from, next.queue);
  }

  #decline(node: number, queue: number): void {
    this.#enrolments.forget(queue, node);
    this.#deps.decline(node, queue);
  }

  #host(): Host | undefined {
    const { own, knowsUser, nowMs } = this.#deps;
    const [load, member] = [this.#deps.load(own, nowMs()), this.#deps.member(own)];
    if (load === undefined || member === undefined) return undefined;
    return { ...member, load, leaving: this.#leaving, knowsUser };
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
    const largestMiB = this.#view.largestRoomMiB(enoughMiB, this.#deps.nowMs(), request);
    return { ...request, memoryMiB: Math.min(expected, Math.floor(largestMiB * mostOfNode)) };
  }

  /**
   * Lowers the memory estimate to what an idle node has available. The OS and files in RAM use memory too, so the job
   * could otherwise wait forever.
   */
  #lowered(request: PlacementRequest, choice: Choice): PlacementRequest {
    if (choice.needs.memoryMiB <= unknownJobMiB) return request;
    const roomMiB = this.#view.roomWithoutJobsMiB(choice, this.#deps.nowMs());
    if (roomMiB === undefined || roomMiB < unknownJobMiB) return request;
    return { ...request, memoryMiB: Math.min(choice.needs.memoryMiB, roomMiB) };
  }
}

/** The result of one attempt to place a job. */
type Attempt = {
  placed: Placed;
  choice: Choice;
  answers: Replies;
  /**
   * Why a retry may succeed: nodes refused for temporary reasons, or requests to them failed. Undefined if the job was
   * placed or can never be placed.
   */
  passes: "refusals" | "failures" | undefined;
};
