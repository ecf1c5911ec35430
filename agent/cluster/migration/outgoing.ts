import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../common/errors.ts";
import type { Member } from "../../../common/membership.ts";
import { serial } from "../../lib/serial.ts";
import type { Channel } from "../peers/channel.ts";
import { type JobResources, type OpenResource } from "./blockers.ts";
import type { Context } from "./context.ts";
import { initFileOf, type PageTransfer } from "./criu.ts";
import { handoverOf } from "./custody.ts";
import type { HostedJob } from "./hosted-job.ts";
import { ImageStore } from "./image-store.ts";
import { inspectJob } from "./inspect.ts";
import { awaitedLock, flushFiles, identitiesOf, type JobGroup } from "./job-group.ts";
import { type TemporaryTree } from "./local-files.ts";
import { directReader } from "./proc-reader.ts";
import {
  type DeclineCode,
  declineCodes,
  linkMessage,
  moveMessage,
  noBytes,
  type Offer,
  decodeUtf8,
} from "./protocol.ts";
import { openFileDifference, uncomparedFiles } from "./requirements.ts";
import { continueSleeps } from "./sleeping-threads.ts";
import {
  mutesOriginal,
  type Outcome,
  type SourceEffect,
  type SourceEvent,
  sourceStart,
  stepSource,
} from "./source-machine.ts";
import { bytesByDirectory, removeTrees, sendTrees } from "./temporary-files.ts";

/** A move fails after this long without progress. After the commit, it is how long the frozen original waits for the outcome. */
export const stallLimitMs = 120_000;

const queryAgainMs = 1000;

/** Below this size, a pre-dump pauses the job for longer than it saves. */
const precopyFromMiB = 8;

/** A pre-dump is repeated while it sends more than this and less than half of the previous one. */
const repeatAboveBytes = 32 << 20;
const precopyRoundsMost = 4;

export type MovePlan = Pick<Offer, "cause" | "needs" | "maxCost"> & {
  job: HostedJob;
  group: JobGroup;
  /** The job's open resources and temporary files before the move. Both are read again when it is frozen. */
  open?: readonly OpenResource[];
  trees?: readonly TemporaryTree[];
  target: Member;
  /** Whether memory may be sent while the job still runs. */
  precopy: boolean;
  /** Ends the move when the target has accepted. */
  dryRun: boolean;
  /** Cancels the move, unless it has been committed. */
  signal: AbortSignal | undefined;
};

/** `downtimeMs`: from freezing the job to the target's confirmation. */
export type MoveResult = {
  outcome: Outcome;
  accepted: boolean;
  declineCode: DeclineCode | undefined;
  downtimeMs: number;
  sentBytes: number;
};

/** Moves a job from this node: carries out the effects of source-machine.ts. */
export class OutgoingMove {
  readonly #context: Context;
  readonly #plan: MovePlan;
  readonly #id = randomUUID();
  readonly #result = Promise.withResolvers<MoveResult>();
  #stall: NodeJS.Timeout | undefined;
  #state = sourceStart;
  #channel: Channel | undefined;
  #store: ImageStore | undefined;
  #transfer: PageTransfer | undefined;
  /** The local steps run one after another, so the job is not resumed while CRIU still works on it. */
  readonly #serially = serial();
  #listening = Promise.withResolvers<void>();
  #snapshot: Uint8Array = noBytes;
  #accepted = false;
  #declineCode: DeclineCode | undefined;
  #frozenResources: JobResources = { open: [], sockets: new Map() };
  #sentTrees: readonly TemporaryTree[] = [];
  readonly #hungUp = new AbortController();
  #incremental = false;
  #frozenAtMs: number | undefined;
  #sentBytes = 0;

  constructor(context: Context, plan: MovePlan) {
    this.#context = context;
    this.#plan = plan;
    this.#restartStallTimer();
  }

  /** Never rejects. */
  run(): Promise<MoveResult> {
    const { job, target, cause, needs, maxCost, signal, open = [], trees = [] } = this.#plan;
    job.move = {
      mutes: () => mutesOriginal(this.#state),
      homeMessage: (type, payload) => this.#fromHome(type, payload),
      ended: () => this.#dispatch({ kind: "jobEnded" }),
    };
    const cancel = (): void => this.#fail("the move was cancelled");
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted === true) cancel();
    if (job.isOver) this.#dispatch({ kind: "jobEnded" });
    const { description, history, pipes } = job;
    const initFile = initFileOf(job.pid);
    const offer = {
      move: this.#id,
      cause,
      job: description,
      history,
      needs,
      cpu: this.#context.cpu,
      pipes,
      initFile,
      handover: handoverOf(this.#context.detached, job),
      temporaryBytes: bytesByDirectory(trees),
      // Each process has one working directory.
      processes: open.filter(({ kind }) => kind === "directory").length,
    };
    this.#context
      .open(target.id, { type: "offer", offer: maxCost === undefined ? offer : { ...offer, maxCost } })
      .then(
        (channel) => this.#listen(channel),
        (error: unknown) => this.#fail(messageOf(error)),
      );
    return this.#result.promise;
  }

  #restartStallTimer(): void {
    clearTimeout(this.#stall);
    if (this.#state.stage === "done") return;
    const reason = `${this.#plan.target.name} made no progress for ${stallLimitMs / 1000} s`;
    this.#stall = setTimeout(() => this.#dispatch({ kind: "unresolved", reason }), stallLimitMs);
  }

  #listen(channel: Channel): void {
    this.#channel = channel;
    if (this.#state.stage === "done") channel.destroy("the move has ended");
    channel.onMessage = (type, payload) => this.#fromTarget(type, payload);
    channel.onClose = (error) => {
      const { name } = this.#plan.target;
      const reason = error?.message ?? `${name} closed the connection`;
      this.#dispatch({ kind: "disconnected", reason });
    };
  }

  #fromTarget(type: number, payload: Uint8Array): void {
    const { target } = this.#plan;
    if (type === moveMessage.pages) this.#transfer?.receive(payload);
    else if (type === moveMessage.listening) this.#listening.resolve();
    else if (type === moveMessage.progress) this.#restartStallTimer();
    else if (type === moveMessage.restored) this.#step(() => this.#confirmRestored());
    else if (type === moveMessage.started) this.#dispatch({ kind: "started" });
    else if (type === moveMessage.declineCode)
      this.#declineCode = declineCodes.find((code) => code === decodeUtf8(payload));
    else if (type === moveMessage.declined)
      this.#dispatch({ kind: "declined", reason: `${target.name}: ${decodeUtf8(payload)}` });
    else if (type === moveMessage.unknown)
      this.#dispatch({ kind: "unresolved", reason: `${target.name} restarted during the handover` });
    else if (type === moveMessage.accepted) this.#onAccepted();
  }

  #onAccepted(): void {
    this.#accepted = true;
    this.#dispatch(this.#plan.dryRun ? { kind: "failed", reason: "dry run" } : { kind: "accepted" });
  }

  #fromHome(type: number, payload: Uint8Array): void {
    if (type === linkMessage.released) this.#dispatch({ kind: "started" });
    // An earlier move of this job may have ended before its reply arrived.
    if (decodeUtf8(payload) !== this.#id) return;
    if (type === linkMessage.ready) this.#dispatch({ kind: "homeReady" });
    else this.#fail(`the job's home node is not connected to ${this.#plan.target.name}`);
  }

  #fail(reason: string): void {
    this.#dispatch({ kind: "failed", reason });
  }

  #dispatch(event: SourceEvent): void {
    const before = this.#state;
    const { state, effects } = stepSource(before, event, !this.#plan.job.description.detached);
    this.#state = state;
    if (state.stage !== before.stage) this.#restartStallTimer();
    for (const effect of effects) this.#perform(effect);
    if (state.stage === "done" && before.stage !== "done") void this.#finish(state.outcome);
  }

  #perform(effect: SourceEffect): void {
    const { job, target } = this.#plan;
    switch (effect) {
      case "precopy":
        return this.#step(() => this.#precopy());
      case "freeze":
        return this.#step(() => this.#freeze());
      case "pauseHome":
        return job.sendHome(linkMessage.pause, Buffer.from(this.#id));
      case "dump":
        return this.#step(() => this.#dump());
      case "commit":
        return void this.#channel?.send(moveMessage.commit, job.queued());
      case "query":
        return void this.#query();
      case "hangUp":
        this.#transfer?.abort();
        this.#hungUp.abort();
        this.#listening.resolve();
        return this.#channel?.destroy("the move has ended");
      case "resume":
        void this.#serially(async () => job.resume());
        return;
      case "killOriginal": {
        const lost =
          this.#state.stage === "done" && this.#state.outcome.kind === "lost" && this.#state.outcome;
        return job.kill(lost ? `the job was lost: ${lost.reason}` : `the job has moved to ${target.name}`);
      }
    }
  }

  #step(work: () => Promise<void>): void {
    void this.#serially(() => work().catch((error: unknown) => this.#fail(messageOf(error))));
  }

  /** Returns the channel and the images. Throws if the move has ended while a step was waiting. */
  #current(): [ImageStore, Channel] {
    if (this.#state.stage === "done" || this.#channel === undefined) throw new Error("the move has ended");
    this.#store ??= new ImageStore();
    return [this.#store, this.#channel];
  }

  async #precopy(): Promise<void> {
    const { criu } = this.#context;
    const { job, needs, precopy } = this.#plan;
    job.tracker?.setMoving(true);
    this.#incremental = (await criu.tracksMemory()) && precopy && needs.memoryMiB >= precopyFromMiB;
    for (let round = 0, before = Infinity; this.#incremental && round < precopyRoundsMost; round += 1) {
      await this.#startPageServer();
      const bytes = await this.#send(
        criu.preDump({ pid: job.pid, owner: job.description.owner }, ...this.#current()),
      );
      // The first round sends everything, so it shows nothing about how fast the job changes its memory.
      if (bytes < (round === 0 ? 8 : 1) * repeatAboveBytes || bytes > before / 2) break;
      before = bytes;
    }
    await this.#startPageServer();
    this.#dispatch({ kind: "copied" });
  }

  async #startPageServer(): Promise<void> {
    const [, channel] = this.#current();
    this.#listening = Promise.withResolvers();
    channel.send(moveMessage.round, noBytes);
    await this.#listening.promise;
  }

  async #send(transfer: PageTransfer): Promise<number> {
    this.#transfer = transfer;
    transfer.onProgress = () => this.#restartStallTimer();
    const bytes = await transfer.done;
    this.#sentBytes += bytes;
    return bytes;
  }

  async #freeze(): Promise<void> {
    const { job, group } = this.#plan;
    this.#current();
    this.#frozenAtMs = performance.now();
    await group.freeze();
    this.#snapshot = await job.hold();
    this.#dispatch({ kind: "frozen" });
  }

  async #dump(): Promise<void> {
    const { job, group } = this.#plan;
    const tree = {
      pid: job.pid,
      owner: job.description.owner,
      group: group.path,
      incremental: this.#incremental,
    };
    await this.#send(this.#context.criu.dump(tree, ...this.#current()));
    const [store, channel] = this.#current();
    continueSleeps(store.directory);
    for (const message of store.files()) channel.send(moveMessage.file, message);
    // Only now: the job may have opened a file since the offer, and another process may have deleted one during the dump.
    const { isShared } = this.#context;
    const resources = await group.resources(directReader());
    this.#frozenResources = resources;
    const trees = await this.#movableTrees(resources);
    const use = { description: job.description, open: resources.open, trees };
    const refusal = await openFileDifference(this.#context, use, this.#plan.target);
    if (refusal !== undefined) throw new Error(refusal);
    await this.#sendTrees(trees, channel);
    const uncompared = await uncomparedFiles(this.#context, use);
    const [identities] = await Promise.all([
      identitiesOf(resources, isShared, (path) => uncompared.has(path)),
      flushFiles(resources.open.filter(({ path, writable }) => writable && isShared(path))),
    ]);
    channel.send(moveMessage.identities, Buffer.from(JSON.stringify(identities)));
    channel.send(moveMessage.snapshot, this.#snapshot);
  }

  /** Throws the reason if the job cannot move. */
  async #movableTrees(resources: JobResources): Promise<readonly TemporaryTree[]> {
    const verdict = await inspectJob(this.#plan.job, resources, this.#context.isShared);
    if ("blocker" in verdict) throw new Error(verdict.blocker);
    return verdict.trees;
  }

  async #sendTrees(trees: readonly TemporaryTree[], channel: Channel): Promise<void> {
    if (trees.length === 0) return;
    const sending = { channel, signal: this.#hungUp.signal, onProgress: () => this.#restartStallTimer() };
    await sendTrees(trees, this.#plan.job.description.owner, sending);
    this.#sentTrees = trees;
  }

  async #confirmRestored(): Promise<void> {
    // Another process may have written to the files since they were copied, and the handover removes them.
    if (this.#sentTrees.length > 0) await this.#movableTrees(this.#frozenResources);
    // A process that waits for the lock on a file that has been copied would get it when the original ends.
    const copied = this.#frozenResources.open.filter(({ path }) => !this.#context.isShared(path));
    const awaited = await awaitedLock(copied);
    if (awaited !== undefined) throw new Error(`a process outside the job waits for its lock on ${awaited}`);
    this.#dispatch({ kind: "restored" });
  }

  async #query(): Promise<void> {
    await sleep(queryAgainMs);
    if (this.#state.stage === "done") return;
    try {
      this.#listen(await this.#context.open(this.#plan.target.id, { type: "query", move: this.#id }));
    } catch (error) {
      this.#dispatch({ kind: "disconnected", reason: messageOf(error) });
    }
  }

  async #finish(outcome: Outcome): Promise<void> {
    if (outcome.kind === "moved") this.#plan.job.detached?.moved(this.#plan.target.name);
    const downtimeMs = Math.round(performance.now() - (this.#frozenAtMs ?? performance.now()));
    await this.#serially(() => Promise.resolve());
    this.#store?.close();
    const { job } = this.#plan;
    // The files of a lost job remain, because they may be the only copy.
    if (outcome.kind === "moved") await removeTrees(this.#sentTrees, job.description.owner);
    job.tracker?.setMoving(false);
    job.move = undefined;
    this.#result.resolve({
      outcome,
      accepted: this.#accepted,
      declineCode: this.#declineCode,
      downtimeMs,
      sentBytes: this.#sentBytes,
    });
  }
}
