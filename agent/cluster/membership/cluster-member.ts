import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { Asks } from "./asks.ts";
import { architectureOfMember, canRun } from "../../../common/architecture.ts";
import type { JobsReport, KnownLoad } from "../../../common/contract.ts";
import type { RequestRates } from "../../../common/request-rates.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { type Roster, rosterOf } from "../gossip/membership.ts";
import { LoadSampler } from "../gossip/sample.ts";
import { GossipServer } from "../gossip/server.ts";
import { BestSpeed, measuredAgainMs, measureSpeed } from "../gossip/speed.ts";
import type { Admission } from "../jobs/admission.ts";
import type { DetachedDeps } from "../jobs/detached-job.ts";
import type { JobKilling } from "../jobs/killing.ts";
import type { Placer } from "../jobs/placer.ts";
import type { HeldPlace, PlaceClaim } from "../jobs/held-place.ts";
import type { JobHost } from "../jobs/host.ts";
import type { LazyMigration, Migration, Sharing } from "../jobs/migration.ts";
import type { Place } from "../jobs/sending.ts";
import { UserNames } from "../../lib/user-names.ts";
import { serveJobs } from "../jobs/serve-jobs.ts";
import type { SubmittedJobs } from "../jobs/submitted.ts";
import { optimizeForJobs } from "../../lib/v8-flags.ts";
import { followLoad, type LoadView, loadView } from "../local/load-view.ts";
import type { LocalConnection } from "../local/native.ts";
import type { LocalRequest, LocalServer } from "../local/server.ts";
import type { Member, Membership } from "../../../common/membership.ts";
import { loadMigration } from "./load-migration.ts";
import type { Members } from "./members.ts";
import { OpenFiles } from "./open-files.ts";
import { RequestRateTable, withRequestRates } from "./request-rates.ts";
import type { Peers } from "../peers/channel.ts";
import { Placement } from "../placement/placement.ts";
import type { RunningJob } from "../placement/reserve.ts";
import { RecordDelivery } from "../records/delivery.ts";
import type { ClusterDeps, OwnIdentity } from "../../interface.ts";

export type MemberDeps = ClusterDeps & {
  members: Members;
  own: OwnIdentity;
  local: LocalServer;
  peers: Peers;
  /** Reads a file of the kernel by its path below `/`. Default: the real one. A node in a network namespace needs its own figures. */
  readKernelFile?: (path: string) => string | undefined;
  /** Where to look for CRIU, if not in the usual places. */
  criuPaths?: readonly string[] | undefined;
};

/** How often it is looked at what running jobs have taken, while there are any. */
const usageMs = 1000;

/**
 * In clusters as small as those where everybody watches everybody, members connect before they have work for each other: the first jobs of a build
 * do not wait for handshakes, which machines that compile already take seconds for. One at a time.
 */
const meetMost = 48;

/** `drain --now` sends SIGKILL this long after SIGTERM, which lets a build or a list stop its own jobs. */
const evictionGraceMs = 1000;

/** Others get the processor between the turns of the speed's measurement. */
const speedPauseMs = 20;

/** How long the first view of the load waits for the request rates of the head. */
const ratesWaitMs = 1000;

/** Connects gossip, placement and job execution for one member ID. */
export class ClusterMember {
  readonly records: RecordDelivery;
  readonly #deps: MemberDeps;
  readonly #asks: Asks;
  readonly #placement: Placement;
  readonly #sampler: LoadSampler;
  readonly #rates: RequestRateTable;
  readonly #host: JobHost;
  readonly #submitted: SubmittedJobs;
  readonly #admission: Admission;
  readonly #killing: JobKilling;
  readonly #unsubscribe: () => void;
  #gossip: { server: GossipServer; boot: number } | undefined;
  #migration: Migration | undefined;
  #usageAtMs = -Infinity;
  #lastMet = 0;
  /** The local programs, such as mon and mpmake, that follow the load. */
  #followers = 0;
  #stopped = false;

  constructor(deps: MemberDeps) {
    this.#deps = deps;
    const { own, members, peers, local, shared, say } = deps;
    const asks = new Asks({
      peers,
      answer: (ask, from) => this.#placement.answer(ask, from),
      release: (reservation, from) => this.#placement.release(reservation, from),
      offered: (queue, from) => this.#placement.offered(queue, from),
      declined: (queue, from) => this.#placement.declined(queue, from),
      later: (ms, callback) => {
        const timer = setTimeout(callback, ms);
        return () => clearTimeout(timer);
      },
      nowMs: bootClockMs,
    });
    this.#asks = asks;
    this.#placement = new Placement({
      own: own.id,
      members: () => members.current?.members ?? [],
      member: members.byId,
      load: (id, nowMs) => this.#gossip?.server.table().get(id, nowMs),
      some: (count, nowMs) => this.#gossip?.server.table().some(count, Math.random, nowMs) ?? [],
      ask: (member, ask) => asks.ask(member, ask),
      release: (member, reservation) => asks.release(member, reservation),
      offer: (member, queue) => asks.offer(member, queue),
      decline: (member, queue) => asks.decline(member, queue),
      knowsUser: (uid) => isClusterUser(uid, members.current),
      canAdopt: () => ledger.canAdopt(),
      nowMs: bootClockMs,
      chance: Math.random,
      sleep: (ms, signal) => sleep(ms, undefined, { signal }),
    });
    this.#placement.beforeLoadReport = () => this.#askUsage();
    const files = new OpenFiles(bootClockMs);
    this.#sampler = new LoadSampler({
      read: deps.readKernelFile ?? ((path) => files.read(`/${path}`)),
      jobs: () => this.#placement.ownJobs(),
      jobCpus: deps.jobCpus,
      isBackend: () => members.byId(own.id)?.serves === true,
    });
    const users = new UserNames();
    const { admission, killing, host, submitted, ledger } = serveJobs({
      node: () => members.byId(own.id)?.name ?? own.name,
      own: () => members.byId(own.id),
      local,
      peers,
      members: () => this.#alive(),
      allMembers: () => members.current?.members ?? [],
      load: (id) => this.#gossip?.server.table().get(id, bootClockMs()),
      place: placerOf(this.#placement),
      onJobStart: deps.onJobStart,
      askHead: deps.askHead,
      learn: (uid, command, peakMiB) => this.#placement.remember(uid, command, peakMiB),
      claim: (reservation, from) => this.#claim(reservation, from),
      hold: (claim) => this.#hold(claim),
      boot: own.boot,
      refusal: (uid) => this.#refusal(uid),
      shared,
      userName: (uid) => users.name(uid),
      sleep: (ms) => sleep(ms, undefined, { ref: false }),
      nowMs: Date.now,
      say,
      migration: (placement) => this.#lazyMigration(placement, users),
    });
    const isHead = members.byId(own.id)?.role === "head";
    this.records = new RecordDelivery({ ledger, askHead: deps.askHead, isHead, nowMs: bootClockMs, say });
    this.#admission = admission;
    this.#killing = killing;
    this.#host = host;
    this.#submitted = submitted;
    this.#rates = new RequestRateTable(peers, bootClockMs);
    local.handle("load", (connection, request) => this.#followLoad(connection, request));
    this.#startGossip();
    this.#unsubscribe = members.onChange(() => {
      this.#identityChanged();
      this.#endUnwanted();
    });
    this.#endUnwanted();
    void this.#keepMeasuring();
  }

  jobs(): JobsReport {
    const member = this.#deps.members.byId(this.#deps.own.id);
    // `drain --now` must not wait for the detached jobs on other nodes, which it leaves running.
    const own =
      this.#submitted.unplaced() + (member?.evicts === true ? this.#placement.ownRunning : this.#ownJobs());
    return { ...this.#placement.jobsReport(), own, closed: member?.closed !== undefined };
  }

  #ownJobs(): number {
    return this.#placement.inFlight.running + (this.#migration?.movedAway() ?? 0);
  }

  idleMs(): number {
    const isBusy = this.#ownJobs() + this.#host.count > 0 || this.#deps.local.native?.hasJobClients === true;
    return isBusy ? 0 : this.#submitted.idleMs();
  }

  exchangeRates(rates: RequestRates): KnownLoad[] {
    this.#rates.set(rates);
    const [table, nowMs] = [this.#gossip?.server.table(), bootClockMs()];
    return rates.requestRates.flatMap(([id]) => table?.get(id, nowMs) ?? []);
  }

  stop({ leaving }: { leaving: boolean }): void {
    this.#stopped = true;
    this.#unsubscribe();
    this.#placement.leave();
    this.#gossip?.server.stop({ leaving });
  }

  /** mpmake sets `ownArchitecture`, to count only the members that may run its recipes, and `build`, to be listed as a job. */
  async #followLoad(connection: LocalConnection, request: LocalRequest): Promise<void> {
    const { own, members } = this.#deps;
    if (request["build"] !== undefined && !this.#admission.admits(connection, request)) return;
    const needsRates = (): boolean =>
      request["requestRates"] === true &&
      members.byId(own.id)?.role === "node" &&
      members.current?.members.some(({ serves }) => serves === true) === true;
    if (needsRates()) {
      const closed = new AbortController();
      connection.onClose = () => closed.abort();
      await Promise.race([this.#rates.refresh(), sleep(ratesWaitMs)]);
      if (closed.signal.aborted) return;
    }
    const view = (): LoadView<Member> => {
      if (needsRates()) void this.#rates.refresh();
      const loads = this.#gossip?.server.table().entries(bootClockMs()) ?? [];
      const all = members.current?.members ?? [];
      const architecture =
        request["ownArchitecture"] === true ? architectureOfMember(members.byId(own.id)) : "any";
      const shown = all.filter((member) => canRun(member, architecture));
      const view = loadView(Date.now(), own.name, withRequestRates(shown, this.#rates.current()), loads);
      const nodes = shown.length === all.length ? [] : this.#alive().filter(({ role }) => role === "node");
      const [first] = nodes;
      const isAlone = first !== undefined && !nodes.some((node) => canRun(node, architecture));
      return isAlone ? { nodeArchitecture: architectureOfMember(first), ...view } : view;
    };
    const { build } = request;
    if (typeof build === "string")
      this.#submitted.addBuild(connection, build, request)?.dispatch({ kind: "started", node: own.name });
    followLoad(connection, view, (ms, step) => {
      const timer = setInterval(step, ms);
      this.#followers += 1;
      return () => {
        this.#followers -= 1;
        clearInterval(timer);
      };
    });
  }

  #claim(reservation: number, from: number): HeldPlace | undefined {
    const job = this.#placement.claim(reservation, from);
    return job && heldPlace(job);
  }

  #hold({ needs, from }: PlaceClaim): HeldPlace {
    const place = heldPlace(this.#placement.adopt(needs, from));
    if (from !== this.#deps.own.id) return place;
    const { end } = place;
    const endOwn = this.#placement.inFlight.start(from, { ...needs, startedAtMs: bootClockMs() });
    place.end = () => {
      end();
      endOwn(bootClockMs());
    };
    return place;
  }

  #lazyMigration(
    placement: Sharing & { place: Placer; detached: DetachedDeps },
    users: UserNames,
  ): LazyMigration {
    const { own, members, peers, local, program, criuPaths, say } = this.#deps;
    let self = members.byId(own.id) as Member;
    const load = (): Migration =>
      (this.#migration ??= loadMigration(program, {
        ...placement,
        // A node that has been removed from the cluster keeps its last entry.
        own: () => (self = members.byId(own.id) ?? self),
        peers,
        members: () => this.#alive(),
        allMembers: () => members.current?.members ?? [],
        ownLoad: () => this.#gossip?.server.table().get(own.id, bootClockMs()),
        availableMiB: () => this.#sampler.availableMiB,
        someLoads: (count) => this.#gossip?.server.table().some(count, Math.random, bootClockMs()) ?? [],
        reserve: (ask, from) => this.#placement.answer(ask, from),
        release: (reservation, from) => this.#placement.release(reservation, from),
        claim: (reservation, from) => this.#claim(reservation, from),
        refusal: (uid) => this.#refusal(uid),
        userName: (uid) => users.name(uid),
        native: () => local.native,
        program,
        criuPaths,
        say,
      }));
    return { load, loaded: () => this.#migration };
  }

  async #keepMeasuring(): Promise<void> {
    const best = new BestSpeed();
    for (let time = 0; !this.#stopped; time += 1) {
      const pause = () => sleep(speedPauseMs);
      if (time < measuredAgainMs.length || !this.#isIdle())
        this.#sampler.setSpeed(best.add(await measureSpeed(() => performance.now(), pause)));
      await sleep(measuredAgainMs[time] ?? measuredAgainMs.at(-1), undefined, { ref: false });
    }
  }

  #startGossip(): void {
    const { members, say } = this.#deps;
    const { id, boot } = members.own ?? this.#deps.own;
    const server = new GossipServer({
      membership: {
        own: { id, incarnation: boot },
        roster: () => rosterIn(members.current),
        onChange: (listener) => members.onChange(listener),
      },
      sample: (nowMs) => {
        // In gossip's turn: that a timer of its own wakes the process costs more than the look.
        this.#meet();
        if (!this.#isIdle()) optimizeForJobs();
        return this.#sampler.sample(nowMs);
      },
      isIdle: () => this.#isIdle(),
      say,
    });
    this.#gossip = { server, boot };
  }

  /** Returns true if no job can arrive, as on a Slurm node, and if no local user and no HTTP service needs the cluster's load. */
  #isIdle(): boolean {
    const own = this.#deps.members.byId(this.#deps.own.id);
    if (own?.role !== "node" || own.guests || own.serves === true) return false;
    return this.#followers + this.#placement.guests + this.#ownJobs() === 0;
  }

  /** Another certificate is of another boot, as the head counts them: what was said before is not to be mistaken for it. */
  #identityChanged(): void {
    const boot = this.#deps.members.own?.boot;
    if (boot === undefined || boot === this.#gossip?.boot) return;
    this.#gossip?.server.stop({ leaving: false });
    this.#startGossip();
  }

  /** A node that is drained at once ends its jobs instead of waiting for them. */
  #endUnwanted(): void {
    const own = this.#deps.members.byId(this.#deps.own.id);
    if (own?.evicts !== true) return;
    for (const jobs of [this.#host, this.#migration]) jobs?.endGuests(`${own.name} is drained`);
    if (own.closed !== undefined) void this.#endOwn();
  }

  async #endOwn(): Promise<void> {
    const { members, own } = this.#deps;
    await this.#killing.signalDependents(constants.signals.SIGTERM);
    await sleep(evictionGraceMs, undefined, { ref: false });
    if (members.byId(own.id)?.evicts === true)
      await this.#killing.signalDependents(constants.signals.SIGKILL);
  }

  /** Returns the members that have been seen and may be alive. */
  #alive(): Member[] {
    return (this.#deps.members.current?.members ?? []).filter(({ id }) => {
      const state = this.#gossip?.server.table().state(id);
      return id === this.#deps.own.id || state === "alive" || state === "suspect";
    });
  }

  /**
   * Connects to the nodes that take jobs, in turn, so that one that refuses does not delay the others. An idle member, and every member
   * of a large cluster, keeps only the connections that it uses, because the checks of a connection wake both sides.
   */
  #meet(): void {
    if (this.#stopped) return;
    const asks = this.#asks;
    const { members, own } = this.#deps;
    const connects = (members.current?.members.length ?? 0) <= meetMost && !this.#isIdle();
    const isWanted = (id: number): boolean => connects && id !== own.id && members.byId(id)?.guests === true;
    asks.endIdle(isWanted);
    // On a busy node, concurrent handshakes would all exceed their time limit and be repeated.
    if (!connects || asks.isMeeting) return;
    const others = this.#alive().filter(({ id, role }) => role === "node" && isWanted(id));
    const unconnected = others.filter(({ id }) => !asks.knows(id));
    const next = unconnected.find(({ id }) => id > this.#lastMet) ?? unconnected[0];
    if (next === undefined) return;
    this.#lastMet = next.id;
    asks.meet(next.id);
  }

  #refusal(uid: number): string | undefined {
    const { members, own } = this.#deps;
    const rule = members.current?.users;
    if (!isClusterUser(uid, members.current))
      return `user ${uid} is outside the cluster's UID range (${rule?.uidMin}-${rule?.uidMax})`;
    return uid === 0 && members.byId(own.id)?.rootJobs !== true
      ? "root jobs are not allowed on this node"
      : undefined;
  }

  /** The answers go to the places that the jobs hold. */
  #askUsage(): void {
    const nowMs = bootClockMs();
    if (nowMs - this.#usageAtMs < usageMs) return;
    this.#usageAtMs = nowMs;
    this.#submitted.measure();
    if (this.#host.count > 0) void this.#host.list();
  }
}

function isClusterUser(uid: number, membership: Membership | undefined): boolean {
  if (membership === undefined) return false;
  const { uidMin, uidMax } = membership.users;
  // Whether root's jobs are taken is each node's own.
  return uid === 0 || (uid >= uidMin && uid <= uidMax);
}

function rosterIn(membership: Membership | undefined): Roster | undefined {
  if (membership === undefined) return undefined;
  const keys = membership.keys.map(({ id, key }) => ({ id, secret: Buffer.from(key, "hex") }));
  return rosterOf(keys, membership.members, membership.gossipSlowdown);
}

function placerOf(placement: Placement): Placer {
  return async (request, options): Promise<Place> => {
    const placed = await placement.place(request, options);
    if (placed.kind !== "home") return placed;
    const { job, ...explained } = placed;
    return { ...explained, place: heldPlace(job) };
  };
}

function heldPlace(job: RunningJob): HeldPlace {
  return {
    get usedMiB() {
      return job.usedMiB;
    },
    set usedMiB(value) {
      job.usedMiB = value;
    },
    end: () => job.end(bootClockMs()),
    claim: { needs: job.needs, from: job.from },
  };
}
