import { messageOf } from "../../../common/errors.ts";
import type { Member } from "../../../common/membership.ts";
import {
  awaitNodes,
  type Client,
  explain,
  followJob,
  releasePlace,
  refuseOnFailure,
  placementRequest,
} from "../jobs/client.ts";
import type { HeldPlace } from "../jobs/held-place.ts";
import { arrivedBefore, groupRefusal, withAllowedGroups } from "../jobs/host.ts";
import { noPlaceCode } from "../jobs/job-loss.ts";
import type { RunRequest } from "../jobs/run-request.ts";
import type { Selection } from "../jobs/selection.ts";
import type { JobListener, JobPort } from "../jobs/job-port.ts";
import { factsOf, type JobWords, type StartedPlace } from "../jobs/sending.ts";
import { encodeMigratableSpawn, frame, twoTexts } from "../local/frames.ts";
import type { Channel } from "../peers/channel.ts";
import { outlastsAbsence } from "../placement/request.ts";
import { keyOfTicket } from "../records/ledger.ts";
import type { Context } from "./context.ts";
import { criuMissing } from "./criu.ts";
import { custodyOf } from "./custody.ts";
import { FileTracker } from "./file-tracker.ts";
import { HomeRelay } from "./home-relay.ts";
import { HostedJob } from "./hosted-job.ts";
import { loopback } from "./loopback.ts";
import { chooseFirstPid } from "./process-ids.ts";
import { type Handover, type Hello, type JobDescription, type Requirements } from "./protocol.ts";

const placesTried = 8;

/** The ties travel in a channel's hello, which may have 1 MiB. */
const tieBytesMost = 512 << 10;

function requirementsOf({ ties, uncheckedTies, locales }: RunRequest, directory: string): Requirements {
  const { paths = [], stay } = uncheckedTies ?? ties ?? {};
  const requirements: Requirements = {
    ties: paths,
    stay,
    hasChosenNode: ties === undefined || uncheckedTies !== undefined,
    directory,
  };
  if (Buffer.byteLength(JSON.stringify(paths)) > tieBytesMost)
    Object.assign(requirements, { ties: [], stay: "the command names too many paths to compare" });
  if (locales !== undefined) {
    const { user: _user, warn: _warn, ...compared } = locales;
    requirements.locales = compared;
  }
  return requirements;
}

/** Places and starts the migratable jobs that are submitted on this machine, and relays their streams. */
export class Submissions {
  readonly #context: Context;
  readonly #relays = new Map<string, HomeRelay>();
  readonly #moved = new Set<string>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** The jobs whose mexec runs here and that have moved. Placement counts those that have not. */
  get movedCount(): number {
    return this.#moved.size;
  }

  attach(job: string, move: string, channel: Channel): void {
    const relay = this.#relays.get(job);
    if (relay === undefined) channel.destroy("the job has ended");
    else relay.attach(move, channel);
  }

  async submit(
    client: Client,
    request: RunRequest,
    { names: asked, runsAtHome }: Selection,
    job: JobWords,
  ): Promise<void> {
    const { name } = this.#context.own();
    // The machines that a list avoids are no choice of the user.
    const mayStay = runsAtHome && (asked === null || (request.task === true && request.nodes === undefined));
    let names = mayStay ? this.#defaultNames(request, job, asked) : asked;
    const required = request.nodes === undefined && runsAtHome && !request.best;
    for (let tried = 1; ; tried += 1) {
      const place = await this.#place(client, request, { names, required }, job);
      if (place === undefined) return;
      const fallsBack = mayStay && names?.[0] !== name;
      if (
        place.kind === "nowhere" &&
        place.ahead === undefined &&
        fallsBack &&
        !outlastsAbsence(request, place)
      ) {
        names = [name];
        continue;
      }
      if (request.why) return explain(client.connection, request, place, name);
      if (place.kind === "nowhere") {
        if (await awaitNodes(client, job.submitted, placementRequest(request, names, job.owner.uid), place))
          continue;
        return;
      }
      const node = place.kind === "home" ? name : place.name;
      const result = await followJob(client, job, {
        node,
        place,
        start: (listener) => this.#start(place, this.#describe(request, job), job, listener),
        isLastTry: tried >= placesTried,
        retries: request.retries === true,
      });
      if (result === "done") return;
    }
  }

  /** Takes a job that its home node has placed here. The process is the first message. */
  take(channel: Channel, { job, reservation, handover }: Hello & { type: "start" }, from: Member): void {
    const refusal = this.#context.refusal(job.owner.uid) ?? groupRefusal(job.owner);
    channel.onMessage = (_type, bytes) => {
      channel.onMessage = undefined;
      const { ledger } = this.#context.detached;
      const place = refusal === undefined ? this.#context.claim(reservation, from.id) : undefined;
      const key = keyOfTicket(handover?.ticket);
      const hasArrived = key !== undefined && ledger.arrivals.has(key);
      if (hasArrived || (key !== undefined && !ledger.canAdopt())) {
        place?.end();
        channel.destroy(hasArrived ? arrivedBefore : noPlaceCode);
      } else if (place !== undefined) {
        if (key !== undefined) ledger.arrivals.admit(key);
        const description = { ...job, owner: withAllowedGroups(job.owner) };
        this.#spawn(channel, description, { place, guest: true, handover }, bytes);
        if (key !== undefined) ledger.arrivals.settle(key, true);
      } else if (refusal === undefined) channel.destroy(noPlaceCode);
      else {
        channel.send(frame.error, Buffer.from(refusal));
        channel.end();
      }
    };
  }

  #defaultNames(
    request: RunRequest,
    job: JobWords,
    allowed: readonly string[] | null,
  ): readonly string[] | null {
    const { own, isShared } = this.#context;
    return request.best || isShared(job.spec.directory) ? allowed : [own().name];
  }

  /** `required`: the node must share the job's directory. */
  async #place(
    client: Client,
    request: RunRequest,
    { names, required }: { names: readonly string[] | null; required: boolean },
    job: JobWords,
  ) {
    const { connection, signal } = client;
    const waits = (line: string): void => connection.send(frame.note, `mexec: ${line}\n`);
    const wanted = placementRequest(request, names, job.owner.uid);
    const directory = { path: job.spec.directory, required };
    const options = { signal, directory, ...(request.verbose ? { waits } : {}) };
    const place = await refuseOnFailure(this.#context.place(wanted, options), client);
    if (place === undefined || !signal.aborted) return place;
    releasePlace(place);
    return undefined;
  }

  #describe(request: RunRequest, { owner, spec, submitted }: JobWords): JobDescription {
    const { cores, memoryMiB = 0 } = request;
    const { id, name } = this.#context.own();
    const { uid, gid, groups } = owner;
    return {
      id: submitted.origin.id,
      home: { id, name },
      owner: { uid, gid, groups },
      command: spec.command,
      startedAtMs: Date.now(),
      detached: spec.detached,
      output: spec.output,
      cores,
      memoryMiB,
      ...(request.reservesCores && { reservesCores: true }),
      requirements: requirementsOf(request, spec.directory),
    };
  }

  async #start(
    place: StartedPlace,
    job: JobDescription,
    words: JobWords,
    listener: JobListener,
  ): Promise<JobPort | undefined> {
    const { bytes, submitted } = words;
    // A job that starts here holds its slot itself, until it leaves.
    const endPlacement = place.kind === "node" ? place.end : (): void => undefined;
    const handover = factsOf(words);
    let channel: Channel;
    if (place.kind === "home") {
      const [near, far] = loopback(this.#context.own());
      channel = near;
      this.#spawn(far, job, { place: place.place, guest: false, handover }, bytes);
    } else {
      try {
        channel = await this.#context.open(place.member, {
          type: "start",
          job,
          reservation: place.reservation,
          handover,
        });
      } catch (error) {
        endPlacement();
        listener.lost({ code: "unreachable", message: messageOf(error) });
        return undefined;
      }
      channel.send(frame.process, bytes);
    }
    let detached = false;
    const relay = new HomeRelay(channel, {
      frame: (type, payload) => {
        listener.frame(type, payload);
        detached ||= job.detached && type === frame.started;
        if (!detached) return;
        channel.end();
        submitted.dispatch({ kind: "released" });
      },
      lost: (loss) => {
        if (!detached) listener.lost(loss);
      },
      moved: (node) => {
        listener.frame(frame.moved, Buffer.from(node));
        if (!this.#moved.has(job.id)) endPlacement();
        this.#moved.add(job.id);
      },
      finished: () => {
        if (!this.#moved.delete(job.id)) endPlacement();
        this.#relays.delete(job.id);
      },
    });
    this.#relays.set(job.id, relay);
    return relay;
  }

  #spawn(
    home: Channel,
    description: JobDescription,
    { handover, ...slot }: { place: HeldPlace; guest: boolean; handover: Handover | undefined },
    process: Uint8Array,
  ): void {
    const { own, criu, register } = this.#context;
    const { name, role } = own();
    const native = this.#context.native();
    if (native === undefined) {
      slot.place.end();
      home.send(frame.error, Buffer.from(`${name} cannot start jobs: mexecd is not running`));
      home.end();
      return;
    }
    const job = new HostedJob({
      description: { ...description, hasOwnProc: true },
      history: { moves: 0, balancingMoves: 0, cpuSeconds: 0 },
      ...slot,
    });
    const problem = role === "head" ? "it runs on the head" : !criu.installed && `${name}: ${criuMissing}`;
    if (problem !== false) home.send(frame.warning, Buffer.from(`the job cannot move: ${problem}`));
    job.firstPid = chooseFirstPid(this.#context.jobs.values());
    register(job, custodyOf(handover));
    home.send(frame.started, twoTexts(description.id, name));
    if (description.detached) home.end();
    else job.attach(home);
    const payload = encodeMigratableSpawn(description.owner, process, job.firstPid);
    const create: Parameters<HostedJob["start"]>[0] = (listener) => {
      if (this.#context.native() !== native) throw new Error("mexecd has exited");
      return native.create(frame.spawnMigratable, payload, listener);
    };
    if (role === "head") job.start(create);
    else
      job
        .startTracked(new FileTracker(this.#context.program), create)
        .catch((error: unknown) => job.kill(messageOf(error)));
  }
}
