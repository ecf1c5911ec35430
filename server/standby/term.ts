import pLimit from "p-limit";
import { AppError, messageOf } from "../base/lib/errors.ts";
import type { Fence } from "../state/model/member.ts";
import { pause } from "../base/os/timers.ts";
import { type EtcdClient, EtcdError, type Operation } from "./etcd-client.ts";
import { keys } from "./keys.ts";

/** The holder of a term. It states its own `takeoverMs`, so that a standby with a lower setting does not take over too early. */
export type Leader = { id: string; name: string; takeoverMs: number; isReleased?: true };

/** The standby, whose promise not to take over can replace a heartbeat in etcd. */
export type Partner = {
  memberId: () => string | undefined;
  /** Returns true if the standby has just promised, and will probably do so again. */
  isQuiet: () => boolean;
  /** Resolves with true if the member has promised. Never rejects. */
  ask: (termId: string, memberId: string) => Promise<boolean>;
};

/** The timers of a term, as multiples of `takeoverMs`. */
const timers = {
  renew: 1 / 8,
  /** The rest is a margin for packets in flight and for clocks that run at different rates. */
  hold: 5 / 6,
  /** Until then the head only pauses, so that an election in etcd does not restart its servers. */
  giveUp: 2,
  /** All later writes wait behind a commit, so one that fails although heartbeats succeed must end the term. */
  commit: 5,
} as const;

const etcdHint =
  "run provision head status, and read etcd's messages in journalctl -u provision on each member";

export const onlyMemberHint =
  "free up space in the state directory if its disk is full; if the log shows that etcd's data is lost or damaged, restart Provision and run provision head force";

/** Explains why this head cannot write to etcd. `cause` is the error of the last request. */
export function cannotWriteError(cause: unknown, isAlone = false): AppError {
  if (cause instanceof EtcdError && cause.isRefusal)
    return new AppError("unavailable", `etcd refuses this head's writes (${cause.message})`, {
      hint: etcdHint,
      cause,
    });
  if (isAlone)
    return new AppError("unavailable", "this head cannot write to its etcd, so no changes can be saved", {
      hint: onlyMemberHint,
      cause,
    });
  return new AppError("unavailable", "this head cannot reach a majority of the heads and the witness", {
    hint: "start the other head or the witness; if both are lost for good, run provision head force",
    cause,
  });
}

export function notActiveError(): AppError {
  return new AppError("unavailable", "this head is no longer the active head", {
    hint: "run provision head status",
  });
}

/**
 * The period in which this head is the active one. The standby waits for `takeoverMs` after it has seen a heartbeat, in
 * etcd or in a request of its own, so no other head is active until that long after the heartbeat was sent. All times are monotonic.
 */
export class Term implements Fence {
  /** The revision of etcd in which the term began. */
  readonly number: number;
  /** Runs after each heartbeat, and when the fence stops holding. */
  onChange: () => void = () => undefined;
  /** Runs when a request to etcd has failed. The request is repeated while the term lasts. */
  onError: (error: unknown) => void = () => undefined;
  /** Without it, every heartbeat is a write. */
  partner: Partner | undefined;
  /** Returns true while no other head can take over. The term then lasts without etcd, so that a full disk does not stop the head. */
  isAlone: () => boolean = () => false;
  readonly #etcd: EtcdClient;
  readonly #leader: Leader;
  readonly #end = new AbortController();
  readonly #serially = pLimit(1);
  #confirmedAtMs = -Infinity;
  #lapse: NodeJS.Timeout | undefined;
  #commits = 0;
  /** A head that is alone does not wait for its heartbeat, and must not pile them up. */
  #isSendingAlone = false;
  /** The member that the last heartbeat in etcd has named. No other one may take over from this term. */
  #partnerId: string | undefined;
  #lastErrors: { heartbeat?: unknown; commit?: unknown } = {};

  /** `claimedAtMs` is the time at which the claim was sent. */
  constructor(etcd: EtcdClient, leader: Leader, number: number, claimedAtMs: number) {
    this.#etcd = etcd;
    this.#leader = leader;
    this.number = number;
    this.#confirmed(claimedAtMs);
    void this.#keepRenewing();
  }

  /** Aborted with an AppError when the term is over. */
  get ended(): AbortSignal {
    return this.#end.signal;
  }

  /** The error of the last heartbeat, if that has failed. */
  get heartbeatError(): unknown {
    return this.#lastErrors.heartbeat;
  }

  /** The earliest time at which another head can take over. */
  get exclusiveUntilMs(): number {
    return this.#confirmedAtMs + this.#leader.takeoverMs;
  }

  readonly holds = (): boolean =>
    !this.ended.aborted && performance.now() < this.#confirmedAtMs + timers.hold * this.#leader.takeoverMs;

  readonly confirm = async (): Promise<void> => {
    while (!((await this.#renew()) && this.holds())) this.ended.throwIfAborted();
  };

  /** @throws AppError("unavailable") if a commit would fail, or would wait without limit */
  checkWritable(): void {
    this.ended.throwIfAborted();
    if (this.#lastsWithoutEtcd()) throw cannotWriteError(this.heartbeatError, true);
  }

  /**
   * Commits the operations exactly once, and in the order of the calls. A request with an unknown outcome is repeated
   * until the outcome is known or the term ends, so the only failure is the end of the term.
   * @throws AppError("unavailable") if the term has ended; the operations may have been committed nevertheless
   */
  commit(operations: readonly Operation[]): Promise<void> {
    return this.#serially(async () => {
      const number = ++this.#commits;
      const run = [...operations, { put: keys.commits, value: String(number) }];
      let sinceMs = performance.now();
      while (!(await this.#send(run, number))) {
        if (this.#lastsWithoutEtcd()) sinceMs = performance.now();
        if (performance.now() > sinceMs + timers.commit * this.#leader.takeoverMs) {
          const message = `etcd does not accept a change (${messageOf(this.#lastErrors.commit)})`;
          this.#finish(new AppError("unavailable", message, { hint: etcdHint }));
        }
        this.ended.throwIfAborted();
      }
    });
  }

  /** Ends the term, and lets the other head take over without waiting. Never rejects. */
  async release(): Promise<void> {
    if (this.ended.aborted) return;
    this.#finish(notActiveError());
    const released: Leader = { ...this.#leader, isReleased: true };
    const run = [{ put: keys.leader, value: JSON.stringify(released) }];
    // If this fails, the other head takes over after the usual time.
    await this.#etcd.transact({ when: [this.#isCurrent()], run }).catch(() => undefined);
  }

  async #keepRenewing(): Promise<void> {
    while (!this.ended.aborted) {
      await Promise.all([this.#renew(), pause(timers.renew * this.#leader.takeoverMs, this.ended)]);
    }
  }

  #lastsWithoutEtcd(): boolean {
    return this.isAlone() && this.heartbeatError !== undefined;
  }

  async #renew(): Promise<boolean> {
    if (!this.isAlone()) return await this.#sendHeartbeat();
    this.#confirmed(performance.now());
    // A standby without a vote still needs the heartbeats, because it must not find the term vacant when it gets one.
    if (!this.#isSendingAlone) {
      this.#isSendingAlone = true;
      void this.#sendHeartbeat().finally(() => (this.#isSendingAlone = false));
    }
    return !this.ended.aborted;
  }

  async #sendHeartbeat(): Promise<boolean> {
    // After a failed commit, only a write shows whether etcd still accepts any.
    if (this.partner?.isQuiet() === true && this.#lastErrors.commit === undefined) {
      const { promise, resolve } = Promise.withResolvers<boolean>();
      using _timer = setTimeout(resolve, timers.renew * this.#leader.takeoverMs, false);
      if (await Promise.race([this.#renewByPromise(), promise])) return true;
    }
    return !this.ended.aborted && (await this.#renewByWrite());
  }

  /** The read needs a majority, so that a head which is cut off from etcd does not keep the standby waiting. */
  async #renewByPromise(): Promise<boolean> {
    const sentAtMs = performance.now();
    const isRenewed =
      (await this.#send([{ get: { key: keys.leader }, keysOnly: true }])) && (await this.#ask());
    if (isRenewed) this.#confirmed(sentAtMs);
    return isRenewed;
  }

  /** This is a real write, because a leader of etcd that is cut off still confirms its leases for a while. */
  async #renewByWrite(): Promise<boolean> {
    const sentAtMs = performance.now();
    const partnerId = this.partner?.memberId();
    const isRenewed = await this.#send([{ put: keys.heartbeat, value: partnerId ?? "" }]);
    if (isRenewed) {
      this.#partnerId = partnerId;
      this.#confirmed(sentAtMs);
      void this.#ask();
    } else if (performance.now() > this.#confirmedAtMs + timers.giveUp * this.#leader.takeoverMs)
      this.#finish(cannotWriteError(this.heartbeatError));
    return isRenewed;
  }

  async #ask(): Promise<boolean> {
    if (this.partner === undefined || this.#partnerId === undefined || this.ended.aborted) return false;
    return await this.partner.ask(this.#leader.id, this.#partnerId);
  }

  /** Returns true if etcd has run the operations within this term. The `number` of a commit keeps it from running twice. */
  async #send(run: readonly Operation[], number?: number): Promise<boolean> {
    const isNext = number === undefined ? [] : [{ key: keys.commits, value: String(number - 1) }];
    const transaction = {
      when: [this.#isCurrent(), ...isNext],
      run,
      otherwise: [{ get: { key: keys.leader } }, { get: { key: keys.commits } }],
    };
    const kind = number === undefined ? "heartbeat" : "commit";
    const outcome = await this.#etcd.transact(transaction, this.ended).catch((error: unknown) => {
      if (this.ended.aborted) return;
      this.#lastErrors[kind] = error;
      this.onError(error);
    });
    if (outcome === undefined) return false;
    this.#lastErrors[kind] = undefined;
    if (outcome.succeeded) return true;
    const [leader, commits] = outcome.results.map(([entry]) => entry?.value.toString());
    const isOwnTerm = leader === this.#isCurrent().value;
    if (isOwnTerm && Number(commits) === number) return true;
    this.#finish(
      isOwnTerm ? new AppError("unavailable", "etcd has lost a committed change") : notActiveError(),
    );
    return false;
  }

  #isCurrent(): { key: string; value: string } {
    return { key: keys.leader, value: JSON.stringify(this.#leader) };
  }

  #confirmed(sentAtMs: number): void {
    if (this.ended.aborted || sentAtMs <= this.#confirmedAtMs) return;
    this.#confirmedAtMs = sentAtMs;
    clearTimeout(this.#lapse);
    // Node.js can run a timer slightly early.
    const lapseInMs = sentAtMs + timers.hold * this.#leader.takeoverMs - performance.now() + 10;
    this.#lapse = setTimeout(() => this.onChange(), Math.max(0, lapseInMs));
    this.onChange();
  }

  #finish(reason: AppError): void {
    if (this.ended.aborted) return;
    clearTimeout(this.#lapse);
    this.#end.abort(reason);
    this.onChange();
  }
}
