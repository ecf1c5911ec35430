import { type JobLoss, lossOf } from "../jobs/job-loss.ts";
import type { JobListener, JobPort } from "../jobs/job-port.ts";
import { frame } from "../local/frames.ts";
import type { Channel } from "../peers/channel.ts";
import { FrameQueue } from "./frame-queue.ts";
import { type HomeEffect, type HomeEvent, homeStart, stepHome } from "./home-machine.ts";
import { linkMessage, noBytes, decodeUtf8 } from "./protocol.ts";

const firstLink = "start";

export type RelayListener = JobListener & {
  /** The job now runs on this other node. */
  moved: (node: string) => void;
  /** No more frames will come. */
  finished: () => void;
};

/** Connects mexec to its migratable job, wherever that runs: carries out the effects of home-machine.ts. */
export class HomeRelay implements JobPort {
  readonly #listener: RelayListener;
  readonly #links = new Map<string, Channel>();
  readonly #queue = new FrameQueue();
  #state = homeStart(firstLink);
  #loss: JobLoss = { code: "broken", message: "" };
  /** The node that ran the job last. */
  node: string;

  constructor(channel: Channel, listener: RelayListener) {
    this.#listener = listener;
    this.node = channel.peer.name;
    this.#listen(firstLink, channel);
  }

  /** Takes the link that the target of a move has opened. */
  attach(move: string, channel: Channel): void {
    this.#listen(move, channel);
    this.#dispatch({ kind: "attached", link: move });
  }

  send(type: number, payload: Uint8Array): void {
    const { paused, owner = "" } = this.#state;
    if (!paused) this.#links.get(owner)?.send(type, payload);
    else if (!this.#queue.push(type, payload)) this.kill();
  }

  kill(): void {
    for (const channel of this.#links.values())
      channel.destroy("the client that submitted the job disconnected");
  }

  #listen(link: string, channel: Channel): void {
    this.#links.set(link, channel);
    channel.onMessage = (type, payload) => {
      if (type === linkMessage.pause) this.#dispatch({ kind: "pause", link, target: decodeUtf8(payload) });
      else if (type === linkMessage.confirm) this.#dispatch({ kind: "attached", link });
      else if (type === linkMessage.active) this.#dispatch({ kind: "active", link });
      else if (link === this.#state.owner && isForHome(type)) {
        this.#listener.frame(type, payload);
        if (type !== frame.exit && type !== frame.error) return;
        this.#dispatch({ kind: "exited", link });
        channel.end();
      }
    };
    channel.onClose = (error) => {
      this.#links.delete(link);
      if (link === this.#state.owner) this.#loss = lossOf(this.node, error);
      else if (this.#state.owner === undefined)
        this.#loss.message += `; ${error?.message ?? "the move failed"}`;
      this.#dispatch({ kind: "closed", link });
    };
  }

  #dispatch(event: HomeEvent): void {
    const before = this.#state;
    const { state, effects } = stepHome(before, event);
    this.#state = state;
    if (state.owner !== undefined && state.owner !== before.owner) {
      this.node = this.#links.get(state.owner)?.peer.name ?? this.node;
      this.#listener.moved(this.node);
    }
    for (const effect of effects) this.#perform(effect);
    if (state.finished && !before.finished) this.#listener.finished();
  }

  #perform(effect: HomeEffect): void {
    const channel = "link" in effect ? this.#links.get(effect.link) : undefined;
    switch (effect.kind) {
      case "welcome":
        return void channel?.send(linkMessage.welcome, noBytes);
      case "confirmPause":
        return void channel?.send(
          effect.ready ? linkMessage.ready : linkMessage.notReady,
          Buffer.from(effect.target),
        );
      case "release":
        channel?.send(linkMessage.released, noBytes);
        return channel?.end();
      case "close":
        return channel?.destroy("the job has ended");
      case "flushInput":
        return this.#queue.flush((type, payload) => this.send(type, payload));
      case "reportLost":
        return this.#listener.lost({ ...this.#loss, node: this.node });
    }
  }
}

function isForHome(type: number): boolean {
  return (type >= frame.started && type <= frame.note) || type === frame.warning || type === frame.times;
}
