import type dgram from "node:dgram";
import { LRUCache } from "lru-cache";
import type { Clock, ClockStep } from "../../base/lib/clock.ts";
import { DecodeError, messageOf } from "../../base/lib/errors.ts";
import type { Ipv6, Ipv6Prefix } from "../../base/lib/ipv6.ts";
import type { Log } from "../../base/lib/log.ts";
import { type Mac, macToBytes } from "../../base/lib/mac.ts";
import type { Record as RecordEvent } from "../../state/model/boot-event.ts";
import { type Contact, type NoteContact, outcomeOfSilence } from "../../state/model/contact.ts";
import type { Directory } from "../../state/model/directory.ts";
import { UuidSightings } from "../../state/model/uuid-sightings.ts";
import { deviceUdpSocket } from "../../base/net/device-socket.ts";
import { type Icmpv6Socket, openIcmpv6Socket, withoutZone } from "../../base/net/icmpv6-socket.ts";
import { type Request6, readRequest6 } from "./client.ts";
import { decode6, encode6 } from "./codec.ts";
import { type Decision6, decide6 } from "./decide.ts";
import { linkLayerDuid, macOfAddress } from "./option-values.ts";
import { throughRelays } from "./relay.ts";
import { answerSolicitation, decodeSolicitation, encodeAdvertisement } from "./router-discovery.ts";
import type { Site6, View6 } from "./site.ts";

export type Dhcp6ServerOptions = {
  device: string;
  /** Returns the device's current address, or undefined if it is not Ethernet. The server is then idle. */
  mac: () => Mac | undefined;
  /** Undefined if IPv6 is not configured. Router solicitations from known nodes then get a "no router" reply. */
  site: Omit<Site6, "duid"> | undefined;
  /** Returns false while another head may be serving. No DHCPv6 reply is sent then. */
  isActive?: (() => boolean) | undefined;
  directory: Directory;
  record: RecordEvent;
  note?: NoteContact;
  log: Log;
  clock: Clock;
};

export type Dhcp6Server = {
  start: () => Promise<void>;
  stop: () => Promise<void>;
  /** Since the process began, by name: `received.SOLICIT`, `sent.REPLY`, `dropped.<reason>`. */
  counters: () => Readonly<Record<string, number>>;
  onClockStep: (step: ClockStep) => void;
};

/** RFC 8415 section 7.1 and 7.2, RFC 4861 section 4.1. */
const serverPort = 547;
const clientPort = 546;
const allAgentsAndServers = "ff02::1:2";
const allRouters = "ff02::2" as Ipv6;
const routerSolicitation = 133;

/** How long nobody gets an address that a client found in use. */
const quarantineMs = 3_600_000;
/** Somebody who declines in the name of made-up ports costs this many entries, no more. */
const declinedLimit = 10_000;

/** Creates the DHCPv6 server and the router solicitation responder for one interface. */
export function createDhcp6Server(options: Dhcp6ServerOptions): Dhcp6Server {
  const server = new Server(options);
  return {
    start: () => server.start(),
    stop: () => server.stop(),
    counters: () => server.counters(),
    onClockStep: (step) => server.onClockStep(step),
  };
}

class Server {
  readonly #options: Dhcp6ServerOptions;
  readonly #sightings = new UuidSightings();
  #view: View6 | undefined;
  readonly #counts = new Map<string, number>();
  readonly #declinedUntilMs = new LRUCache<Ipv6, number>({ max: declinedLimit });
  #socket: dgram.Socket | undefined;
  #router: Icmpv6Socket | undefined;

  constructor(options: Dhcp6ServerOptions) {
    this.#options = options;
  }

  onClockStep(step: ClockStep): void {
    this.#sightings.onClockStep(step);
    for (const [ip, untilMs] of [...this.#declinedUntilMs.rentries()] as [Ipv6, number][])
      this.#declinedUntilMs.set(ip, untilMs + step.byMs);
  }

  async start(): Promise<void> {
    const { device, log, site, directory } = this.#options;
    const mac = this.#options.mac();
    if (mac === undefined) return;
    if (site !== undefined) {
      this.#view = {
        site: { ...site, duid: linkLayerDuid(macToBytes(mac)) },
        directory,
        sightings: this.#sightings,
        isDeclined: (ip, nowMs) => (this.#declinedUntilMs.peek(ip) ?? 0) > nowMs,
      };
      const socket = await deviceUdpSocket({ device, address: "::" as Ipv6, port: serverPort });
      this.#socket = socket;
      socket.on("error", (error) => log.error({ err: error }, "DHCPv6 socket error"));
      socket.on("message", (bytes, from) => this.#receive(bytes, from.address));
      socket.addMembership(allAgentsAndServers, `::%${device}`);
    }
    this.#router = this.#openRouter(mac, site?.prefix);
  }

  async stop(): Promise<void> {
    this.#socket?.close();
    this.#socket = undefined;
    this.#router?.close();
    this.#router = undefined;
  }

  counters(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }

  /** A head without IPv6 (ipv6.disable=1) does without: nothing depends on it but some seconds of an old iPXE. */
  #openRouter(mac: Mac, prefix: Ipv6Prefix | undefined): Icmpv6Socket | undefined {
    const { device, directory, log } = this.#options;
    try {
      return openIcmpv6Socket({
        device,
        type: routerSolicitation,
        group: allRouters,
        onMessage: (bytes, source) => this.#solicited(bytes, source, { directory, mac, prefix }),
      });
    } catch (error) {
      if (prefix !== undefined) throw error;
      log.debug({}, messageOf(error));
      return undefined;
    }
  }

  #solicited(bytes: Uint8Array, source: Ipv6, view: Parameters<typeof answerSolicitation>[2]): void {
    try {
      this.#count("received.router-solicitation");
      const { mac } = decodeSolicitation(bytes);
      const answer = answerSolicitation(source, mac, view);
      this.#options.note?.({
        protocol: "ICMPv6",
        atMs: this.#options.clock.nowMs(),
        mac: mac ?? macOfAddress(source),
        address: undefined,
        request: "router solicitation",
        ...(answer === undefined
          ? silence("no-router")
          : { outcome: "answered", detail: "router advertisement" }),
      });
      if (answer === undefined) return this.#count("dropped.no-router");
      this.#router?.send(encodeAdvertisement(answer.advertisement), answer.to);
      this.#count("sent.router-advertisement");
    } catch (error) {
      this.#logError(error, "a router solicitation");
    }
  }

  #receive(bytes: Uint8Array, from: string): void {
    const source = withoutZone(from);
    if (source === undefined || this.#view === undefined) return;
    const { clock, record } = this.#options;
    try {
      const request = readRequest6(decode6(bytes), source);
      this.#count(`received.${request.message.type}`);
      const nowMs = clock.nowMs();
      this.#sightings.note(request, nowMs);
      const decision = decide6(request, this.#view, nowMs);
      this.#note(request, decision, nowMs);
      for (const event of decision.events) record(event);
      if (decision.kind === "ignore") return this.#count(`dropped.${decision.reason}`);
      for (const ip of decision.declined) this.#declinedUntilMs.set(ip, nowMs + quarantineMs);
      const relayed = request.relays.length > 0;
      this.#send(
        encode6(throughRelays(decision.message, request.relays)),
        relayed ? serverPort : clientPort,
        from,
      );
      this.#count(`sent.${decision.message.type}`);
    } catch (error) {
      this.#logError(error, "a DHCPv6 request");
      const sender = { mac: macOfAddress(source), address: source };
      this.#options.note?.({
        protocol: "DHCPv6",
        atMs: clock.nowMs(),
        ...sender,
        request: "packet",
        ...silence(messageOf(error)),
      });
    }
  }

  #note(request: Request6, decision: Decision6, atMs: number): void {
    const { mac, vendorClass, message } = request;
    const contact = { protocol: "DHCPv6", atMs, mac, vendorClass, request: message.type } as const;
    const result =
      decision.kind === "ignore"
        ? { address: undefined, ...silence(decision.reason) }
        : ({ address: decision.address, outcome: "answered", detail: decision.message.type } as const);
    this.#options.note?.({ ...contact, ...result }, request);
  }

  #send(bytes: Uint8Array, port: number, to: string): void {
    if (this.#options.isActive?.() === false) return this.#count("dropped.not-active");
    this.#socket?.send(bytes, port, to, (error) => {
      if (error === null) return;
      this.#count("send-failed");
      this.#options.log.warn({ to }, `DHCPv6: cannot send a reply: ${messageOf(error)}`);
    });
  }

  /** Whatever a packet does, the next one is answered. */
  #logError(error: unknown, what: string): void {
    if (error instanceof DecodeError) return this.#count(`dropped.malformed.${error.code}`);
    this.#count("dropped.defect");
    this.#options.log.error({ err: error }, `cannot process ${what}`);
  }

  #count(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }
}

function silence(reason: string): Pick<Contact, "outcome" | "detail"> {
  return { outcome: outcomeOfSilence(reason), detail: reason };
}
