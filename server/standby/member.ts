import { once } from "node:events";
import type { Config } from "../state/config/config.ts";
import { monotonicClock } from "../base/lib/clock.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../base/lib/log.ts";
import { every, type Loop } from "../base/os/every.ts";
import type { Fence, HeadReport, Member, MemberRole, MemberStatus } from "../state/model/member.ts";
import { pause } from "../base/os/timers.ts";
import { provisionVersion } from "../paths.ts";
import type { Checksums } from "../state/store/checksums.ts";
import type { Lifecycle } from "../state/host/components.ts";
import { MovingAddress } from "./address.ts";
import type { Channel } from "./channel.ts";
import type { Comparison } from "./comparison.ts";
import { Election } from "./election.ts";
import { EtcdError, type Operation } from "./etcd-client.ts";
import { isOnlySeat, type Membership } from "./membership.ts";
import { Publisher } from "./publisher.ts";
import { QuietMode, type ReadGate } from "./quiet-mode.ts";
import { Reconnection } from "./reconnection.ts";
import { type OwnReport, Reports } from "./reports.ts";
import type { Storage } from "./snapshot.ts";
import { removeSourceMarker } from "./source-marker.ts";
import { asAppError, Standby, type Takeover } from "./standby.ts";
import { cannotWriteError, notActiveError } from "./term.ts";

/** A head that steps down keeps the term for at most this many takeover times. */
const maxStopTakeovers = 5;

/** In quiet mode, a head reads its keys in etcd at least this often, even if the revision has not changed. */
const maxUnreadMs = 10_000;

/** The dependencies that the active head of a pair has in addition to those of a single head. */
export type ActiveHead = {
  member: Member;
  fence: Fence;
  publisher: Pick<Publisher, "opened" | "check" | "append" | "diskFailed" | "loadLeases" | "saveLeases">;
  /** The name of the head that had the previous term. */
  predecessor: string | undefined;
  /** Must be called as soon as the NFS and HTTP servers listen. */
  onListening: () => void;
};

export type MemberOptions = Storage & {
  name: string;
  takeoverMs: number;
  config: Config;
  channel: Channel;
  membership: () => Membership;
  log: Log;
  /** Returns true if this machine's etcd has failed or reports an alarm. */
  hasEtcdProblem: () => boolean;
  /** Returns why this head must not become active. An active head hands over if that lasts for the takeover time. */
  leadRefusal: () => string | undefined;
  /** Returns why a takeover would be incomplete. */
  warning: () => string | undefined;
  comparison: Comparison;
  /** Creates what runs while this head is not active. */
  createStandby: () => Lifecycle;
  /** Runs after the election, and returns the configuration to serve. */
  beforeTakeover: (signal: AbortSignal) => Promise<Config>;
  createHead: (config: Config, active: ActiveHead, signal: AbortSignal) => Promise<Lifecycle>;
  /** Runs when the head has started, or with the error if it could not. */
  afterStart: (failure?: AppError) => void;
  /** Runs in a planned stop or handover, after the head has stopped and while it still has the term. */
  beforeRelease: () => Promise<void>;
};

type Leading = Takeover & {
  role: MemberRole;
  stepDown: AbortController;
  publisher?: Publisher;
  config?: Config;
};

/** The life cycle of a head in a pair: it is the standby until it wins an election, and again after its term. */
export class HeadMember implements Member, Lifecycle {
  readonly #options: MemberOptions;
  readonly #log: Log;
  readonly #pollMs: number;
  readonly #election: Election;
  readonly #reports: Reports;
  readonly #quiet: QuietMode;
  readonly #reconnection: Reconnection;
  readonly #standby: Standby;
  readonly #stopping = new AbortController();
  #address: MovingAddress;
  #leading: Leading | undefined;
  /** Keeps this head from claiming the term, so that the other head gets it. */
  #restraint: { untilMs: number; failure?: AppError } = { untilMs: -Infinity };
  /** The error of the last exchange of reports, if that has failed. */
  #etcdError: unknown;
  #loggedEtcdProblem: string | undefined;
  /** When this head was last able to lead. */
  #unhinderedAtMs = performance.now();
  #running: Promise<void> | undefined;
  #loops: Loop[] = [];

  constructor(options: MemberOptions) {
    const { etcd, cipher, name, takeoverMs, config, channel, membership } = options;
    this.#options = options;
    this.#log = withoutRepeatedErrors(options.log, monotonicClock);
    this.#pollMs = Math.min(takeoverMs / 20, 300);
    this.#address = new MovingAddress(config);
    this.#election = new Election(etcd, { name, takeoverMs }, membership().self.id);
    this.#reports = new Reports(etcd, takeoverMs);
    this.#quiet = new QuietMode({
      ...options,
      election: this.#election,
      reports: this.#reports,
      ownReport: () => this.#ownReport(),
      isSettled: () =>
        ["active", "standby"].includes(this.role()) &&
        this.#etcdError === undefined &&
        !options.hasEtcdProblem(),
    });
    const served = (): Config | undefined => (this.role() === "active" ? this.#leading?.config : undefined);
    this.#reconnection = new Reconnection({ channel, membership, served, log: this.#log });
    this.#standby = new Standby({
      etcd,
      cipher,
      stateDirectory: config.stateDirectory,
      election: this.#election,
      pollMs: this.#pollMs,
      // This read also shows that the standby has a majority.
      gate: this.#quiet.gate(takeoverMs / 3),
      retryMs: takeoverMs,
      mayLead: () => options.leadRefusal() === undefined && performance.now() > this.#restraint.untilMs,
      onLoaded: (follower) => void options.comparison.follow(follower),
      log: this.#log,
    });
  }

  /** Returns without waiting for a majority. @throws AppError if this process may not change addresses */
  async start(): Promise<void> {
    this.#address.release();
    this.#reconnection.unmute(this.#options.config);
    this.#running = this.#alternate();
    const task = { now: true, log: this.#log } as const;
    const gate = this.gate();
    // `stop` does not wait for this loop, because a silent head would delay it.
    const pauseMs = (dueInMs = this.#options.takeoverMs): number => dueInMs;
    const failure = "cannot fetch the active head's connections";
    every({ ...task, pauseMs, signal: this.#stopping.signal, failure }, () => this.#reconnection.fetch());
    this.#loops = [
      every({ ...task, pauseMs: this.#pollMs, failure: "cannot observe the election" }, (signal) =>
        this.#observe(gate, signal).catch(ignoreEtcdError),
      ),
      every({ ...task, pauseMs: 3 * this.#pollMs, failure: "cannot exchange the heads' reports" }, (signal) =>
        this.#report(signal),
      ),
    ];
  }

  /** An active head hands its term over. Afterwards the local database and the lease file are complete. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#running, ...this.#loops.map((loop) => loop.stop())]);
  }

  role(): MemberRole {
    return this.#leading?.role ?? (this.#standby.position === undefined ? "loading" : "standby");
  }

  status(): MemberStatus {
    const { name } = this.#options;
    const term = this.#leading?.term;
    const hasMajority = term?.holds() ?? this.#reports.hasMajority();
    const cause = term?.heartbeatError ?? this.#etcdError;
    const problem = hasMajority ? this.#problem() : cannotWriteError(cause, this.#isAlone());
    return {
      name,
      role: this.role(),
      hasMajority,
      ...(!hasMajority && cause instanceof EtcdError && cause.isRefusal && { isRefused: true }),
      active: term === undefined ? this.#election.rival() : name,
      heads: this.#reports.all(this.#ownReport()),
      ...(problem && {
        problem: { message: problem.message, ...(problem.hint !== undefined && { hint: problem.hint }) },
      }),
    };
  }

  handover(reason: string): void {
    const leading = this.#leading;
    if (leading?.role !== "active") return;
    const standby = this.status().heads.find((head) => leadRefusalOf(head) === undefined);
    if (standby === undefined) return;
    this.#log.info({ to: standby.name, reason }, "handing over");
    leading.role = "stepping-down";
    // The request that has asked for this gets its response first.
    setTimeout(() => leading.stepDown.abort(), 20);
  }

  /** Creates the gate for a periodic read that only looks for changes in etcd. */
  gate(): ReadGate {
    return this.#quiet.gate(maxUnreadMs);
  }

  forget(name: string): Promise<void> {
    return this.#reports.forget(name);
  }

  /** Commits operations under this head's term. @throws AppError("unavailable") if it has none */
  async commit(operations: readonly Operation[]): Promise<void> {
    if (this.#leading === undefined) throw notActiveError();
    await this.#leading.term.commit(operations);
  }

  /** @throws AppError("unavailable") unless this head is active */
  async checksums(): Promise<Checksums> {
    const publisher = this.role() === "active" ? this.#leading?.publisher : undefined;
    if (publisher === undefined) throw notActiveError();
    return await publisher.checksums();
  }

  /** Returns true during a term that began by replacing the state in etcd with this head's. */
  isSource(): boolean {
    return this.#leading?.marker !== undefined;
  }

  async #alternate(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const components = this.#options.createStandby();
      await this.#logFailure("cannot start the standby's components", components.start);
      const takeover = await this.#standby.run(signal);
      this.#leading = takeover && { ...takeover, role: "taking-over", stepDown: new AbortController() };
      await this.#logFailure("cannot stop the standby's components", components.stop);
      if (this.#leading !== undefined) await this.#lead(this.#leading);
      this.#leading = undefined;
    }
  }

  async #lead(leading: Leading): Promise<void> {
    const { term, state, marker } = leading;
    const { cipher, config, takeoverMs, log } = this.#options;
    const over = AbortSignal.any([this.#stopping.signal, term.ended, leading.stepDown.signal]);
    const publisher = new Publisher({
      term,
      cipher,
      state,
      source:
        marker === undefined
          ? undefined
          : { marker, onPublished: () => removeSourceMarker(config.stateDirectory) },
      // Without a standby that is ready, the head continues as a single head with a full disk does.
      onDiskFailure: (error) => this.handover(`the disk has failed: ${messageOf(error)}`),
      log: this.#log,
    });
    leading.publisher = publisher;
    this.#options.comparison.forget();
    term.onError = (error) =>
      this.#log.error({ error: messageOf(error) }, "a write to etcd has failed; retrying");
    term.partner = this.#quiet;
    term.isAlone = () => this.#isAlone();
    log.info({ term: term.number }, "taking over");
    let head: Lifecycle | undefined;
    let failure: AppError | undefined;
    try {
      head = await this.#startHead(leading, publisher, over);
      leading.role = "active";
      if (!over.aborted) await once(over, "abort");
    } catch (error) {
      if (!over.aborted) failure = asAppError(error);
      if (failure !== undefined)
        log.error({ error: failure.message, hint: failure.hint }, "cannot take over");
    }
    leading.role = "stepping-down";
    const isDeposed = term.ended.aborted;
    if (isDeposed) log.warn({ hint: asAppError(term.ended.reason).hint }, messageOf(term.ended.reason));
    // This heartbeat ends the quiet mode at once, so that the standby is polling when the term is released.
    else void term.confirm().catch(() => undefined);
    if (leading.config !== undefined) this.#reconnection.mute(leading.config);
    // Nodes get no service while the servers stop, so a stop that hangs must not keep the term.
    const deadline = setTimeout(() => void term.release(), maxStopTakeovers * takeoverMs);
    await this.#logFailure("the head did not shut down cleanly", async () => head?.stop());
    if (head !== undefined && !term.ended.aborted)
      await this.#logFailure("cannot prepare the handover", this.#options.beforeRelease);
    clearTimeout(deadline);
    await term.release();
    this.#reconnection.unmute();
    log.info({ term: term.number }, "the head has stepped down");
    if (!isDeposed)
      this.#restraint = { untilMs: performance.now() + takeoverMs, ...(failure && { failure }) };
    await publisher.close();
    await this.#logFailure("cannot close the lease file", () => state.leases.close());
  }

  async #startHead(leading: Leading, publisher: Publisher, over: AbortSignal): Promise<Lifecycle> {
    const { term, waitMs, predecessor } = leading;
    const { beforeTakeover, createHead, afterStart } = this.#options;
    if (waitMs > 0) await pause(waitMs, over);
    over.throwIfAborted();
    const config = await beforeTakeover(over);
    const address = (this.#address = new MovingAddress(config));
    await address.waitUntilFree(over);
    over.throwIfAborted();
    leading.config = config;
    this.#reconnection.mute(config);
    const onListening = (): void => void this.#reconnection.wakeClients(config, over);
    term.onChange = () =>
      void this.#logFailure("cannot update the head's address", async () =>
        term.holds() ? address.holdUntil(term.exclusiveUntilMs) : address.release(),
      );
    await term.confirm();
    try {
      const head = await createHead(
        config,
        { member: this, fence: term, publisher, predecessor, onListening },
        over,
      );
      await head.start();
      afterStart();
      return head;
    } catch (error) {
      if (!over.aborted) afterStart(asAppError(error));
      throw error;
    }
  }

  async #observe(gate: ReadGate, signal: AbortSignal): Promise<void> {
    if (!this.#quiet.isQuiet() || performance.now() - this.#unhinderedAtMs > 3 * this.#pollMs)
      this.#checkInterface();
    if (this.#leading === undefined) await gate(() => this.#election.observe(signal));
  }

  #checkInterface(): void {
    const leadRefusal = this.#options.leadRefusal();
    if (leadRefusal === undefined) this.#unhinderedAtMs = performance.now();
    else if (performance.now() - this.#unhinderedAtMs > this.#options.takeoverMs) this.handover(leadRefusal);
    // The system's network configuration can add the address at any time.
    if (this.#leading === undefined) this.#address.release();
  }

  async #report(signal: AbortSignal): Promise<void> {
    if (this.#quiet.isQuiet() && !this.#reports.isDueInQuietMode()) return;
    try {
      await this.#reports.exchange(this.#ownReport(), signal);
      if (this.#loggedEtcdProblem !== undefined) this.#log.info({}, "the head has a majority again");
      this.#etcdError = undefined;
      this.#loggedEtcdProblem = undefined;
    } catch (error) {
      this.#etcdError = error;
      const { message, hint } = cannotWriteError(error, this.#isAlone());
      if (message === this.#loggedEtcdProblem || signal.aborted || this.#reports.hasMajority()) return;
      this.#log.warn({ hint, error: messageOf(error) }, message);
      this.#loggedEtcdProblem = message;
    }
  }

  #isAlone(): boolean {
    return isOnlySeat(this.#options.membership());
  }

  #problem(): AppError | undefined {
    if (this.#leading !== undefined) return undefined;
    const { untilMs, failure } = this.#restraint;
    if (failure !== undefined && performance.now() < untilMs) return failure;
    const leadRefusal = this.#options.leadRefusal();
    return (
      this.#standby.problem() ??
      (leadRefusal === undefined ? undefined : new AppError("unavailable", leadRefusal))
    );
  }

  #ownReport(): OwnReport {
    const problem = this.#problem()?.message;
    const warning = this.#leading === undefined ? this.#options.warning() : undefined;
    return {
      name: this.#options.name,
      role: this.role(),
      version: provisionVersion,
      position: this.#leading?.state.next ?? this.#standby.position,
      ...(problem !== undefined && { problem }),
      ...(warning !== undefined && { warning }),
    };
  }

  async #logFailure(message: string, action: () => Promise<unknown>): Promise<void> {
    try {
      await action();
    } catch (error) {
      this.#log.error({ error: messageOf(error) }, message);
    }
  }
}

export function leadRefusalOf({ isAlive, problem, role }: HeadReport): string | undefined {
  if (!isAlive) return "it does not respond";
  return problem ?? (role === "standby" ? undefined : "it is loading the cluster's state");
}

/** A failure of etcd is logged only once, by `#report`. */
function ignoreEtcdError(error: unknown): void {
  if (!(error instanceof EtcdError)) throw error;
}
