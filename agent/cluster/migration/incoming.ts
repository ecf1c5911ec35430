import { messageOf } from "../../../common/errors.ts";
import type { Member } from "../../../common/membership.ts";
import { groupRefusal, withAllowedGroups } from "../jobs/host.ts";
import { frame } from "../local/frames.ts";
import type { Channel } from "../peers/channel.ts";
import { fits, headroomMiB } from "../placement/estimate.ts";
import { refusalText } from "../placement/request.ts";
import { costOnTarget, restMs } from "./balance.ts";
import type { Context } from "./context.ts";
import { cpuMismatch } from "./cpu-features.ts";
import { criuMissing, type PageTransfer, removeGhostFiles, removeInitCopies } from "./criu.ts";
import { type Custody, custodyOf } from "./custody.ts";
import { changedFile, type FileIdentity, lostLock } from "./file-identities.ts";
import { FileTracker } from "./file-tracker.ts";
import { HostedJob } from "./hosted-job.ts";
import { ImageStore } from "./image-store.ts";
import { identitiesOf } from "./job-group.ts";
import { type TemporaryTree, totalOf } from "./local-files.ts";
import { directReader } from "./proc-reader.ts";
import { chooseFirstPid, sharedPid } from "./process-ids.ts";
import { type DeclineCode, linkMessage, moveMessage, noBytes, type Offer, decodeUtf8 } from "./protocol.ts";
import { watchRestore } from "./restore-progress.ts";
import { stepTarget, type TargetEffect, type TargetEvent, targetStart } from "./target-machine.ts";
import { spaceRefusal, TreeReceiver } from "./temporary-files.ts";

/** CRIU restores all processes at once. Each reads this much of its image before it frees that part. */
const restoreStepMiB = 128;

/** Returns the most memory that the job, its images and its temporary files take during the move. */
function peakMemoryMiB({ needs, processes, temporaryBytes }: Offer): number {
  const fileBytes = Object.values(temporaryBytes).reduce((sum, bytes) => sum + bytes, 0);
  return (
    needs.memoryMiB + Math.min(needs.memoryMiB, processes * restoreStepMiB) + Math.ceil(fileBytes / 2 ** 20)
  );
}

/** Receives a job on this node: carries out the effects of target-machine.ts. */
export class IncomingMove {
  /** Resolves when the copy has started or has been discarded. */
  readonly decided: Promise<void>;
  readonly #context: Context;
  readonly #offer: Offer;
  readonly #beganAtMs = performance.now();
  readonly #decided = Promise.withResolvers<void>();
  readonly #files: TreeReceiver;
  readonly #custody: Custody | undefined;
  #state = targetStart;
  #channel: Channel;
  #job: HostedJob | undefined;
  #store: ImageStore | undefined;
  #pageServer: PageTransfer | undefined;
  #stopWatching: (() => void) | undefined;
  #identities: readonly FileIdentity[] = [];
  /** The payload of the source's latest `snapshot` or `commit`. */
  #payload: Uint8Array = noBytes;

  constructor(context: Context, offer: Offer, channel: Channel, from: Member) {
    this.#context = context;
    this.#offer = offer;
    this.#channel = channel;
    this.#custody = custodyOf(offer.handover);
    this.#files = new TreeReceiver(offer.job.owner, channel);
    this.decided = this.#decided.promise;
    channel.onMessage = (type, payload) => this.#fromSource(type, payload);
    channel.onClose = (error) => this.#fail(error?.message ?? `${from.name} closed the connection`);
    this.#step(() => this.#prepare(from));
  }

  /** Reports the outcome on a new channel. */
  query(channel: Channel): void {
    const old = this.#channel;
    this.#channel = channel;
    this.#dispatch({ kind: "query" });
    old.destroy("the source has reconnected");
  }

  #fromSource(type: number, payload: Uint8Array): void {
    if (type === moveMessage.pages) this.#pageServer?.receive(payload);
    else if (type === moveMessage.round) this.#step(() => this.#startPageServer());
    else if (type === moveMessage.identities)
      this.#identities = JSON.parse(decodeUtf8(payload)) as FileIdentity[];
    else if (type === moveMessage.file) this.#images().append(payload);
    else if (type === moveMessage.trees && this.#state.stage === "receiving")
      this.#step(() => this.#files.unpack(JSON.parse(decodeUtf8(payload)) as TemporaryTree[]));
    else if (type === moveMessage.archive) this.#files.receive(payload);
    else if (type === moveMessage.snapshot || type === moveMessage.commit) {
      this.#payload = payload;
      this.#dispatch({ kind: type === moveMessage.commit ? "commit" : "imagesComplete" });
    }
  }

  #step(work: () => Promise<unknown>): void {
    work().catch((error: unknown) => this.#fail(messageOf(error)));
  }

  #fail(reason: string): void {
    this.#dispatch({ kind: "failed", reason });
  }

  #dispatch(event: TargetEvent): void {
    const { state, effects } = stepTarget(this.#state, event);
    this.#state = state;
    if (state.stage !== "restoring") this.#stopWatching?.();
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: TargetEffect): void {
    const state = this.#state;
    switch (effect) {
      case "accept":
        return void this.#channel.send(moveMessage.accepted, noBytes);
      case "restore":
        return this.#step(() => this.#restore());
      case "confirmHome":
        if (this.#offer.job.detached) return this.#dispatch({ kind: "homeConfirmed" });
        return this.#job?.sendHome(linkMessage.confirm);
      case "reportRestored":
        return void this.#channel.send(moveMessage.restored, noBytes);
      case "start":
        return this.#start();
      case "discard":
        this.#pageServer?.abort();
        this.#job?.kill("the move has ended");
        void this.#files.discard();
        removeGhostFiles(this.#identities.map(({ path }) => path));
        return this.#store?.close();
      case "reportOutcome":
        if (state.stage === "discarded") this.#channel.send(moveMessage.declined, Buffer.from(state.reason));
        else this.#channel.send(moveMessage.started, noBytes);
        this.#channel.end();
        this.#payload = noBytes;
        return this.#decided.resolve();
    }
  }

  /** Throws if the move has ended while a step was waiting. */
  #images(): ImageStore {
    const { stage } = this.#state;
    if (stage !== "receiving" && stage !== "restoring") throw new Error("the move has ended");
    this.#store ??= new ImageStore();
    return this.#store;
  }

  async #prepare(from: Member): Promise<void> {
    const { job: description, move } = this.#offer;
    const job = this.#admit(from);
    this.#job = job;
    const welcomed = Promise.withResolvers<void>();
    job.move = {
      mutes: () => this.#state.stage !== "started",
      restored: () => this.#step(() => this.#verify(job)),
      homeMessage: () => {
        if (this.#state.stage === "confirming") this.#dispatch({ kind: "homeConfirmed" });
        else welcomed.resolve();
      },
      ended: (reason) => this.#fail(this.#explain(reason)),
    };
    if (!description.detached) {
      const home = await this.#context.open(description.home.id, {
        type: "attach",
        job: description.id,
        move,
      });
      if (job.isOver) return home.destroy("the move has ended");
      job.attach(home);
      await Promise.race([welcomed.promise, job.ended]);
    }
    // CRIU probes the kernel when it first runs. That must not happen while the job is frozen.
    await this.#context.criu.tracksMemory();
    removeInitCopies(this.#offer.initFile);
    this.#dispatch({ kind: "prepared" });
  }

  #explain(reason: string): string {
    if (this.#state.stage !== "restoring") return reason;
    const { errors, isOfCpu } = this.#context.criu.restoreErrors(this.#images());
    if (isOfCpu) this.#sendCode("cpu");
    return errors === "" ? reason : `${reason}: ${errors}`;
  }

  #sendCode(code: DeclineCode): void {
    this.#channel.send(moveMessage.declineCode, Buffer.from(code));
  }

  /** Checks that the job can run here, and takes a slot for it. Throws the reason if not. */
  #admit(from: Member): HostedJob {
    const context = this.#context;
    const { job, history, needs, cause, cpu, maxCost = Infinity } = this.#offer;
    if (job.hasOwnProc !== true) throw new Error("the agent that has started the job is too old to move it");
    const { uid } = job.owner;
    const noSpace = spaceRefusal(this.#offer.temporaryBytes);
    const reserved = {
      ...(job.reservesCores === true && { reservedCores: job.cores }),
      reservesMemory: job.memoryMiB > 0,
      isDetached: job.detached,
    };
    const ask = { uid, cores: Math.max(needs.cores, job.cores), memoryMiB: job.memoryMiB, ...reserved };
    const reply = context.reserve({ ...ask, memoryMiB: Math.max(ask.memoryMiB, needs.memoryMiB) }, from.id);
    if (reply === undefined) throw new Error("it has not measured its load yet");
    const { estimate } = reply;
    const memoryMiB = Math.max(job.memoryMiB, peakMemoryMiB(this.#offer));
    const freeMiB = Math.max(0, Math.floor(estimate.memoryFreeMiB - headroomMiB(estimate.memoryTotalMiB)));
    const otherCpu = cpuMismatch(cpu, context.cpu);
    const notBetter = costOnTarget(estimate, needs) > maxCost && "it is not clearly less loaded";
    const refusal = [
      context.refusal(uid) ?? groupRefusal(job.owner),
      !context.criu.installed && criuMissing,
      otherCpu,
      !fits(estimate, { ...needs, memoryMiB }) &&
        `it has too little memory: the move needs ${memoryMiB} MiB, and ${freeMiB} MiB are free`,
      noSpace,
      reply.kind === "refused" && `it ${refusalText[reply.refusal]}`,
      context.jobs.has(job.id) && "it has not finished the job's previous move",
      notBetter,
    ].find((each) => typeof each === "string");
    const reservation = reply.kind === "accepted" ? reply.reservation : 0;
    const place = refusal === undefined ? context.claim(reservation, from.id) : undefined;
    if (place === undefined) {
      context.release(reservation, from.id);
      if (otherCpu !== undefined) this.#sendCode("cpu");
      else if (refusal === notBetter) this.#sendCode("not-better");
      throw new Error(refusal ?? `it ${refusalText.draining}`);
    }
    const balancingMoves = cause === "balance" ? history.balancingMoves + 1 : 0;
    const moved = { ...history, moves: history.moves + 1, balancingMoves };
    return new HostedJob({ description: job, history: moved, place, guest: true });
  }

  async #startPageServer(): Promise<void> {
    await this.#pageServer?.done;
    const server = this.#context.criu.pageServer(this.#images(), this.#channel);
    this.#pageServer = server;
    // The source freezes the job on this message, so the server must have started.
    await Promise.race([server.ready, server.done]);
    this.#channel.send(moveMessage.listening, noBytes);
    await server.done;
  }

  async #restore(): Promise<void> {
    const snapshot = this.#payload;
    await Promise.all([this.#pageServer?.done, this.#files.finish()]);
    removeGhostFiles(this.#identities.map(({ path }) => path));
    const { job, pipes } = this.#offer;
    const copy = this.#job as HostedJob;
    copy.firstPid = chooseFirstPid(this.#context.jobs.values());
    const command = this.#context.criu.restoreCommand(
      this.#images(),
      pipes,
      withAllowedGroups(job.owner),
      copy.firstPid,
    );
    const native = this.#context.native();
    if (native === undefined) throw new Error("mexecd is not running");
    const head = Buffer.from(Uint32Array.of(job.owner.uid, job.owner.gid, command.length).buffer);
    const payload = Buffer.concat([head, Buffer.from(`${command.join("\0")}\0`), snapshot]);
    this.#stopWatching = watchRestore(copy, () => this.#channel.send(moveMessage.progress, noBytes));
    copy.start((listener) => native.create(frame.restore, payload, listener));
  }

  async #verify(job: HostedJob): Promise<void> {
    const { group } = job;
    const { trees } = this.#files;
    const pid = group && sharedPid(group.path);
    if (pid !== undefined) throw new Error(`another job there also has the process ID ${pid}`);
    // The tracker starts only now, so that it does not take tar and CRIU for other users of the files.
    job.tracker = new FileTracker(
      this.#context.program,
      trees.map(({ path }) => path),
    );
    const restored =
      group && (await identitiesOf(await group.resources(directReader()), this.#context.isShared));
    const changed = changedFile(this.#identities, restored ?? []);
    if (changed !== undefined) throw new Error(`${changed} is not the file that the job had open`);
    const unlocked = lostLock(this.#identities, restored ?? []);
    if (unlocked !== undefined) throw new Error(`it cannot hold the job's lock on ${unlocked}`);
    const report = await job.tracker.ready;
    if ("problem" in report && trees.length > 0)
      throw new Error(`cannot track the job's temporary files: ${report.problem}`);
    if ("files" in report && report.files.length !== totalOf(trees, "entries"))
      throw new Error("the copy of the job's temporary files is incomplete");
    this.#dispatch({ kind: "restored" });
  }

  #start(): void {
    const job = this.#job as HostedJob;
    const nowMs = performance.now();
    job.move = undefined;
    job.lastMoveMs = nowMs - this.#beganAtMs;
    job.restsUntilMs = nowMs + restMs(this.#offer.cause, job.lastMoveMs, job.history.balancingMoves);
    this.#context.register(job, this.#custody);
    job.resume(this.#payload);
    // CRIU needs its action script until it exits.
    void job.running.then(() => this.#store?.close());
  }
}
