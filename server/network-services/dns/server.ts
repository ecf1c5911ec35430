import type { Socket } from "node:net";
import { Counters } from "../../base/lib/counters.ts";
import type { Ip } from "../../base/lib/ipv6.ts";
import type { Log } from "../../base/lib/log.ts";
import { pacer } from "../../base/lib/slices.ts";
import { numbersFor } from "../../base/net/address-numbers.ts";
import { type DatagramPort, openDatagramPort } from "../../base/net/datagram-port.ts";
import type { DeviceAddress } from "../../base/net/device-socket.ts";
import { TcpListeners } from "../../base/net/tcp-listeners.ts";
import { type UdpListener, udpListeners } from "../../base/net/udp-listeners.ts";
import { identify } from "../../base/os/processes.ts";
import { maxQueryBytes } from "./codec.ts";
import { Forwarder, type ForwarderOptions } from "./forwarder.ts";
import { frame, messagesOf } from "./framing.ts";
import { respond, type ResponderDeps } from "./responder.ts";

export type DnsServerOptions = Pick<ResponderDeps, "zones" | "isServed"> & {
  /** The server listens on each of them, for UDP and TCP. */
  listeners: readonly DeviceAddress[];
  forwarding: ForwarderOptions;
  log: Log;
};

const connectionLimits = { total: 1024, perClient: 64 };

/** Time that a TCP client has for its next complete query (RFC 7766 section 6.2.3). */
const idleMs = 10_000;

/** The head's DNS server. It can be started again after `stop`. */
export class DnsServer {
  readonly forwarder: Forwarder;
  readonly #options: DnsServerOptions;
  readonly #counters = new Counters();
  readonly #responder: ResponderDeps;
  readonly #ports: DatagramPort[] = [];
  readonly #tcp: TcpListeners;
  #rival: UdpListener | undefined;

  constructor(options: DnsServerOptions) {
    const counters = this.#counters;
    this.#options = options;
    this.forwarder = new Forwarder(options.forwarding, counters);
    this.#responder = {
      zones: options.zones,
      isServed: options.isServed,
      forwarder: this.forwarder,
      counters,
    };
    this.#tcp = new TcpListeners(connectionLimits, {
      serve: (socket, client) => this.#serveTcp(socket, client),
      onExcess: () => counters.add("dropped.connections"),
    });
  }

  /**
   * Opens the ports. Debian's dnsmasq listens on all addresses by default, and can be first after a reboot. Linux gives a datagram to
   * the socket with the more specific address, so the server then still gets the nodes' UDP queries. A TCP port cannot be shared.
   */
  async start(): Promise<void> {
    const { listeners } = this.#options;
    const others = listeners[0] === undefined ? [] : await udpListeners(listeners[0].port);
    this.#rival = others.find(({ device }) => device === undefined);
    const isShared = this.#rival !== undefined;
    for (const listener of listeners) {
      this.#ports.push(await this.#openUdp({ ...listener, isShared }));
      if (!isShared) await this.#tcp.listen(listener);
    }
  }

  /** Returns the program that has the TCP port, if the server runs without it. */
  tcpOwner(): string | undefined {
    return this.#rival?.owner;
  }

  /** Opens the ports again if that program has exited. */
  async reclaimTcp(): Promise<void> {
    const pid = this.#rival?.pid;
    if (pid === undefined || identify(pid) !== undefined) return;
    await this.stop();
    await this.start();
  }

  async stop(): Promise<void> {
    for (const [name, count] of this.#socketDrops()) this.#counters.add(name, count);
    for (const port of this.#ports.splice(0)) port.close();
    this.forwarder.cancel();
    await this.#tcp.close();
  }

  /** Returns the counts since the head started: `received.udp`, `sent.NXDOMAIN`, `forward.failed`, `dropped.malformed`. */
  counters(): Readonly<Record<string, number>> {
    const counts = { ...this.#counters.all() };
    for (const [name, count] of this.#socketDrops()) counts[name] = (counts[name] ?? 0) + count;
    return counts;
  }

  #socketDrops(): (readonly [string, number])[] {
    return this.#ports.flatMap((port) => {
      const { overflowed, truncated } = port.status();
      return [["dropped.buffer-full", overflowed] as const, ["dropped.malformed", truncated] as const];
    });
  }

  async #openUdp(listener: DeviceAddress): Promise<DatagramPort> {
    const numbers = numbersFor(listener.address);
    const udp: DatagramPort = await openDatagramPort(
      listener,
      {
        onDatagram: (bytes, address, port) => {
          const response = respond(this.#responder, bytes, numbers.format(address), "udp");
          if (response instanceof Promise) void response.then((later) => udp.send(later, address, port));
          else if (response !== undefined) udp.send(response, address, port);
        },
        onSendError: () => this.#counters.add("send-failed"),
        onError: (error) => this.#options.log.error({ err: error }, "DNS socket error"),
      },
      { datagramBytes: maxQueryBytes, numbers },
    );
    return udp;
  }

  /** Responds in the order in which the answers become available, so that a forwarded query delays no other. */
  async #serveTcp(socket: Socket, client: Ip): Promise<void> {
    const idle = setTimeout(() => socket.destroy(), idleMs);
    socket.once("close", () => clearTimeout(idle));
    const forwarded = new Set<Promise<unknown>>();
    const pause = pacer();
    for await (const message of messagesOf(socket.iterator({ destroyOnReturn: false }))) {
      const response = respond(this.#responder, message, client, "tcp");
      if (response === undefined || socket.destroyed) break;
      idle.refresh();
      if (response instanceof Promise) {
        const sent: Promise<unknown> = response
          .then((later) => socket.write(frame(later)))
          .finally(() => forwarded.delete(sent));
        forwarded.add(sent);
      } else {
        socket.write(frame(response));
      }
      // The callback runs when the client has read the earlier responses, or the connection has closed.
      if (socket.writableNeedDrain) await new Promise((resolve) => socket.write("", resolve));
      await pause();
    }
    await Promise.all(forwarded);
  }
}
