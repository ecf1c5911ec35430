import type { Config } from "../../state/config/config.ts";
import type { Clock, ClockStep } from "../../base/lib/clock.ts";
import { DecodeError, messageOf } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Record as RecordEvent } from "../../state/model/boot-event.ts";
import type { NoteContact } from "../../state/model/contact.ts";
import type { Directory } from "../../state/model/directory.ts";
import { UuidSightings } from "../../state/model/uuid-sightings.ts";
import { type DeviceAddress, deviceUdpSocket } from "../../base/net/device-socket.ts";
import { type DhcpRequest, readRequest } from "./client.ts";
import { DhcpContacts } from "./contacts.ts";
import { decodeLeniently } from "./decode.ts";
import { encode, replyLimit } from "./encode.ts";
import { noAddress } from "./packet.ts";
import { type ProxyDecision, decideBootServer, decideProxy, type ProxyView } from "./proxy.ts";
import type { BootUrls } from "./site.ts";

/** The part of a UDP socket that the server uses. */
export type ProxySocket = {
  on: ((event: "message", listener: (bytes: Uint8Array, from: Sender) => void) => unknown) &
    ((event: "error", listener: (error: Error) => void) => unknown);
  send: (bytes: Uint8Array, port: number, address: string, done: (error: Error | null) => void) => void;
  close: () => unknown;
};

export type Sender = { address: string; port: number };

export type ProxyServerOptions = {
  /** In `proxy` mode, the server also sends boot information on UDP port 67. Port 4011 is served in both modes. */
  config: Pick<Config, "interface" | "ports"> &
    Omit<ProxyView["site"], "urls"> & { mode: "server" | "proxy" };
  urls: BootUrls;
  directory: Directory;
  record: RecordEvent;
  note?: NoteContact;
  log: Log;
  clock: Clock;
  /** Default: a socket bound to the interface. */
  openSocket?: (place: DeviceAddress) => Promise<ProxySocket>;
};

/** Serves boot information without assigning addresses: on UDP port 4011 and, in proxy mode, on port 67. */
export type ProxyServer = {
  start: () => Promise<void>;
  stop: () => Promise<void>;
  /** Returns the counters since the process started, such as `received`, `sent.OFFER` and `dropped.<reason>`. */
  counters: () => Readonly<Record<string, number>>;
  onClockStep: (step: ClockStep) => void;
};

export function createProxyServer(options: ProxyServerOptions): ProxyServer {
  const server = new Server(options);
  return {
    start: () => server.start(),
    stop: () => server.stop(),
    counters: () => server.counters(),
    onClockStep: (step) => server.onClockStep(step),
  };
}

/**
 * The socket is bound to the wildcard address so that it receives broadcasts. The socket is also bound to one
 * interface, so packets from other interfaces do not reach it.
 */
const anyAddress = "0.0.0.0" as Ipv4;

type Role = "dhcp" | "bootServer";

class Server {
  readonly #options: ProxyServerOptions;
  readonly #view: ProxyView;
  readonly #counts = new Map<string, number>();
  readonly #contacts: DhcpContacts;
  #sockets: ProxySocket[] = [];

  constructor(options: ProxyServerOptions) {
    this.#options = options;
    this.#contacts = new DhcpContacts("proxyDHCP", options);
    this.#view = {
      directory: options.directory,
      sightings: new UuidSightings(),
      site: { ...options.config, urls: options.urls },
    };
  }

  onClockStep(step: ClockStep): void {
    this.#view.sightings.onClockStep(step);
  }

  async start(): Promise<void> {
    const { mode } = this.#options.config;
    await this.#open("bootServer");
    if (mode === "proxy") await this.#open("dhcp");
  }

  stop(): Promise<void> {
    for (const socket of this.#sockets) socket.close();
    this.#sockets = [];
    return Promise.resolve();
  }

  counters(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }

  async #open(role: Role): Promise<void> {
    const { config, log } = this.#options;
    const open: (place: DeviceAddress) => Promise<ProxySocket> = this.#options.openSocket ?? deviceUdpSocket;
    const socket = await open({
      device: config.interface,
      address: anyAddress,
      port: config.ports[role],
    });
    socket.on("error", (error) => log.error({ err: error }, "proxyDHCP socket error"));
    socket.on("message", (bytes, from) => this.#receive(role, socket, bytes, from));
    this.#sockets.push(socket);
  }

  /** Handles one datagram. Never throws, so that a bad packet cannot stop the server. */
  #receive(role: Role, socket: ProxySocket, bytes: Uint8Array, from: Sender): void {
    this.#count("received");
    try {
      const reading = readRequest(decodeLeniently(bytes));
      if (reading.kind === "ignore") return this.#dropUnread(bytes, reading.reason);
      const { request } = reading;
      this.#count(`received.${request.type}`);
      const nowMs = this.#options.clock.nowMs();
      this.#view.sightings.note(request, nowMs);
      const decision =
        role === "dhcp"
          ? decideProxy(request, this.#view, nowMs)
          : decideBootServer(request, this.#view, nowMs);
      this.#carryOut(request, decision, socket, from);
    } catch (error) {
      if (error instanceof DecodeError)
        return this.#dropUnread(bytes, `malformed.${error.code}`, error.message);
      this.#dropUnread(bytes, "defect");
      this.#options.log.error({ err: error }, "proxyDHCP: cannot process a request");
    }
  }

  #dropUnread(bytes: Uint8Array, reason: string, detail = reason): void {
    this.#count(`dropped.${reason}`);
    this.#contacts.unread(bytes, detail);
  }

  #carryOut(request: DhcpRequest, decision: ProxyDecision, socket: ProxySocket, from: Sender): void {
    const { log, record } = this.#options;
    if (decision.kind === "reply") {
      this.#send(request, decision, socket, from);
      this.#contacts.answered(request, decision.type, decision.packet);
    } else {
      this.#count(`dropped.${decision.reason}`);
      this.#contacts.dropped(request, decision.reason);
    }
    for (const event of decision.events) {
      if (event.kind === "refused") log.warn({ mac: event.mac }, `proxyDHCP: ${event.message}`);
      record(event);
    }
  }

  #send(
    { mac, maxMessageBytes }: DhcpRequest,
    { packet, type, to }: ProxyDecision & { kind: "reply" },
    socket: ProxySocket,
    from: Sender,
  ): void {
    const { log, config } = this.#options;
    // A final safety check: a proxyDHCP reply must never assign an address, because that is the other DHCP server's
    // task.
    if (packet.yiaddr !== noAddress)
      throw new Error(`a proxyDHCP ${type} must not assign an address, but has ${packet.yiaddr}`);
    const { bytes, dropped } = encode(packet, replyLimit(maxMessageBytes));
    if (dropped.length > 0)
      log.warn(
        { mac, options: dropped },
        "proxyDHCP: options were omitted because the reply would exceed the client's size limit",
      );
    // With non-standard UDP ports, as in tests, the client port is the server port plus one, like 67 and 68.
    const ports = { server: config.ports.dhcp, client: config.ports.dhcp + 1 };
    const place = to === "sender" ? from : { address: to.address, port: ports[to.port] };
    log.debug({ mac, type, file: packet.file, to: place.address }, "proxyDHCP reply");
    socket.send(bytes, place.port, place.address, (error) => {
      this.#count(error === null ? `sent.${type}` : "send-failed");
      if (error !== null)
        log.warn({ mac, to: place.address }, `proxyDHCP: cannot send a reply: ${messageOf(error)}`);
    });
  }

  #count(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }
}
