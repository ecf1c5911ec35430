import type { Config } from "../state/config/config.ts";
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { type Connection, connectionsTo, setPortMuted, tickle } from "../base/net/tcp-takeover.ts";
import { pause } from "../base/os/timers.ts";
import type { Channel } from "./channel.ts";
import { type Membership, otherHead } from "./membership.ts";
import { notActiveError } from "./term.ts";

export type ReconnectionDeps = {
  channel: Pick<Channel, "heads" | "call">;
  membership: () => Membership;
  /** Returns the configuration that this head serves, or undefined unless it is active. */
  served: () => Pick<Config, "address"> | undefined;
  log: Log;
};

/** A long list costs both heads more, so it is fetched less often. */
const fetchPauseMs = { least: 5000, perConnection: 2, afterFailure: 1000 };

/** The ACKs are repeated in case one is lost. Linux responds to at most two a second on a connection. */
const tickles = { rounds: 3, pauseMs: 600, batch: 100, batchPauseMs: 2 };

const path = "/connections";

/** Makes the clients of the previous head reconnect as soon as this head serves. A failure only leaves them to their own timers. */
export class Reconnection {
  readonly #deps: ReconnectionDeps;
  /** The active head's connections. The standby has them only in its memory, so tracking them writes to no disk. */
  #connections: readonly Connection[] = [];
  #muted: Pick<Config, "address" | "ports"> | undefined;

  constructor(deps: ReconnectionDeps) {
    this.#deps = deps;
    deps.channel.heads.get(path, async (_request, response) => {
      const config = deps.served();
      if (config === undefined) throw notActiveError();
      response.json(await connectionsTo(config.address));
    });
  }

  /** Fetches the active head's connections, and returns the time until that is due again. */
  async fetch(): Promise<number> {
    const { channel, membership, served } = this.#deps;
    const peer = served() === undefined ? otherHead(membership()) : undefined;
    const connections = peer && (await channel.call<Connection[]>(peer, path).catch(() => undefined));
    if (connections === undefined) return fetchPauseMs.afterFailure;
    this.#connections = connections;
    return fetchPauseMs.least + fetchPauseMs.perConnection * connections.length;
  }

  /**
   * Keeps the NFS port from refusing connections while this head has the address but no NFS server. Linux waits 3 s after a
   * refusal, and nothing can wake it sooner.
   */
  mute(config: Pick<Config, "address" | "ports">): void {
    this.#attempt(() => {
      setPortMuted(config.address, config.ports.nfs, true);
      this.#muted = config;
    });
  }

  /** `config` names the port that a killed process may have left muted. */
  unmute(config = this.#muted): void {
    if (config === undefined) return;
    this.#attempt(() => {
      setPortMuted(config.address, config.ports.nfs, false);
      this.#muted = undefined;
    });
  }

  /** Makes the clients drop their connections to the previous head. The servers must be listening. Never rejects. */
  async wakeClients({ address }: Pick<Config, "address">, signal: AbortSignal): Promise<void> {
    const connections = this.#connections;
    this.#connections = [];
    this.unmute();
    for (let round = 0; round < tickles.rounds; round++) {
      for (let at = 0; at < connections.length && !signal.aborted; at += tickles.batch) {
        this.#attempt(() => tickle(address, connections.slice(at, at + tickles.batch)));
        await pause(tickles.batchPauseMs, signal);
      }
      await pause(tickles.pauseMs, signal);
    }
  }

  #attempt(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#deps.log.error(
        { error: messageOf(error) },
        "cannot help the nodes to reconnect after a takeover",
      );
    }
  }
}
