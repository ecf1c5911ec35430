import type { Log } from "../lib/log.ts";
import { every, type Loop } from "../os/every.ts";
import { socketsOnPort } from "./port-owner.ts";
import { type UdpListener, udpListeners } from "./udp-listeners.ts";

/** Another process that receives a UDP port's broadcasts on the head's interface. */
export type PortRival = {
  /** True if it is bound to the interface. Otherwise it listens on all interfaces, and may ignore this one. */
  isCertain: boolean;
  message: string;
};

type Place = { device: string; port: number };

const pollMs = 2000;

/** Returns the most certain rival among the sockets of a port, ignoring those of the process `ownPid`. */
export function rivalAmong(
  listeners: readonly UdpListener[],
  { device, port }: Place,
  ownPid: number | undefined,
): PortRival | undefined {
  // Without privileges the head's own socket has no process, and cannot be distinguished from a rival's.
  const others = listeners.filter(({ pid }) => pid !== undefined && pid !== ownPid);
  const bound = others.find((each) => each.device === device);
  if (bound !== undefined)
    return { isCertain: true, message: `${bound.owner} also serves port ${port} on ${device}` };
  const unbound = others.find((each) => each.device === undefined);
  if (unbound === undefined) return undefined;
  return {
    isCertain: false,
    message: `${unbound.owner} listens on port ${port} of all interfaces, and must not serve ${device}`,
  };
}

/** Detects a server that binds a shared port after the head did, which the kernel does not report. */
export class RivalWatch {
  readonly #place: Place;
  readonly #log: Log;
  #loop: Loop | undefined;
  #rival: PortRival | undefined;
  /** The port's sockets at the last poll, and at the one before it. */
  #seen: readonly [string, string] = ["", ""];

  constructor(place: Place, log: Log) {
    this.#place = place;
    this.#log = log;
  }

  get rival(): PortRival | undefined {
    return this.#rival;
  }

  start(): void {
    const failure = "cannot look for other programs on a port of the head";
    this.#loop = every({ intervalMs: pollMs, now: true, log: this.#log, failure }, () => this.#poll());
  }

  stop(): void {
    void this.#loop?.stop();
  }

  async #poll(): Promise<void> {
    const { port } = this.#place;
    const sockets = socketsOnPort(port, ["udp", "udp6"]);
    const key = sockets.join();
    // A new socket is examined twice: dnsmasq binds it to an interface only after it has bound the port.
    if (this.#seen.every((each) => each === key)) return;
    this.#seen = [key, this.#seen[0]];
    const listeners = sockets.length > 1 ? await udpListeners(port) : [];
    const rival = rivalAmong(listeners, this.#place, process.pid);
    if (rival !== undefined && rival.message !== this.#rival?.message) this.#log.warn({}, rival.message);
    this.#rival = rival;
  }
}
