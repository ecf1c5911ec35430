import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { on, once } from "node:events";
import { connect } from "node:net";
import type { Counters } from "../../base/lib/counters.ts";
import { isResponseTo, rcodeOf, rcodes } from "./codec.ts";
import { frame, messagesOf } from "./framing.ts";

export type Transport = "udp" | "tcp";

export type ForwarderOptions = {
  /** Returns the addresses of the upstream servers, in order of preference. */
  servers: () => readonly string[];
  port?: number;
  /** Time until the next server is queried too. */
  nextServerMs?: number;
  timeoutMs?: number;
};

/** A query to forward. `question` is its encoded question. */
export type ForwardRequest = { bytes: Buffer; question: Buffer; transport: Transport; client: string };

type Upstream = { address: string; port: number };

/** Each pending query holds one socket for each server that it has been sent to. */
const maxPending = 1024;
const maxPendingPerClient = 128;
const maxServers = 3;

/**
 * A server that has missed this many queries in a row gets a tenth of the usual time, so that a dead one does not delay every query. It
 * still gets each query first, and every tenth one with the usual time, because it may only be slow.
 */
const missesUntilSilent = 3;
const silentShare = 10;

/** Relays queries to upstream servers. Each gets a random ID and source port, and its response is passed on unchanged. */
export class Forwarder {
  readonly #options: Required<ForwarderOptions>;
  readonly #counters: Counters;
  readonly #pending = new Set<AbortController>();
  readonly #pendingByClient = new Map<string, number>();
  /** The number of queries in a row that a server has not answered in time, by its address. */
  readonly #misses = new Map<string, number>();
  #failures = 0;

  constructor(options: ForwarderOptions, counters: Counters) {
    // The timeout is shorter than the 5 s after which glibc gives up on the head.
    this.#options = { port: 53, nextServerMs: 1000, timeoutMs: 4000, ...options };
    this.#counters = counters;
  }

  servers(): readonly string[] {
    return this.#options.servers().slice(0, maxServers);
  }

  /** Number of queries in a row that no server has answered, or that the servers have refused. */
  get failures(): number {
    return this.#failures;
  }

  /** Returns the response with the client's ID, or undefined if there is none. Never rejects. */
  async forward(request: ForwardRequest): Promise<Buffer | undefined> {
    const { client } = request;
    const ofClient = this.#pendingByClient.get(client) ?? 0;
    if (this.#pending.size >= maxPending || ofClient >= maxPendingPerClient) {
      this.#counters.add("forward.overloaded");
      return undefined;
    }
    const done = new AbortController();
    this.#pending.add(done);
    this.#pendingByClient.set(client, ofClient + 1);
    this.#counters.add("forward.queries");
    const response = await this.#firstResponse(request, done.signal);
    done.abort();
    this.#pending.delete(done);
    const left = (this.#pendingByClient.get(client) ?? 1) - 1;
    if (left === 0) this.#pendingByClient.delete(client);
    else this.#pendingByClient.set(client, left);
    // SERVFAIL can also come from a broken domain, so it says nothing about the server.
    const rcode = response && rcodeOf(response);
    if (rcode === undefined || rcode === rcodes.REFUSED) this.#failures += 1;
    else if (rcode !== rcodes.SERVFAIL) this.#failures = 0;
    if (response === undefined) this.#counters.add("forward.failed");
    response?.writeUInt16BE(request.bytes.readUInt16BE(0));
    return response;
  }

  /** Cancels the pending queries. */
  cancel(): void {
    for (const each of this.#pending) each.abort();
  }

  /** Queries the servers in their order. An error response counts only if no other server does better. */
  #firstResponse(request: ForwardRequest, signal: AbortSignal): Promise<Buffer | undefined> {
    const { port, nextServerMs, timeoutMs } = this.#options;
    const waiting = [...this.servers()];
    const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
    let errorResponse: Buffer | undefined;
    let active = 0;
    const usualTimes: Promise<void>[] = [];
    const tryNext = async (): Promise<void> => {
      const address = waiting.shift();
      if (address === undefined || signal.aborted) return active === 0 ? resolve(errorResponse) : undefined;
      active += 1;
      const next = setTimeout(() => {
        this.#misses.set(address, (this.#misses.get(address) ?? 0) + 1);
        void tryNext();
      }, this.#patienceMs(address));
      const earlier = Promise.all(usualTimes);
      const usualTime = Promise.withResolvers<void>();
      usualTimes.push(usualTime.promise);
      const late = setTimeout(usualTime.resolve, nextServerMs);
      const response = await exchange(request, { address, port }, signal).catch(() => undefined);
      clearTimeout(next);
      clearTimeout(late);
      // An earlier server may know the name, and may only be slow.
      if (response !== undefined && rcodeOf(response) === rcodes.NXDOMAIN) await earlier;
      usualTime.resolve();
      active -= 1;
      if (response !== undefined) this.#misses.delete(address);
      if (response === undefined || [rcodes.SERVFAIL, rcodes.REFUSED].includes(rcodeOf(response))) {
        errorResponse ??= response;
        return tryNext();
      }
      resolve(response);
    };
    const timeout = setTimeout(() => resolve(errorResponse), timeoutMs);
    void tryNext();
    return promise.finally(() => clearTimeout(timeout));
  }

  /** Returns how long a server has to respond before the next one is queried too. */
  #patienceMs(address: string): number {
    const misses = this.#misses.get(address) ?? 0;
    const isSilent = misses >= missesUntilSilent && misses % silentShare !== 0;
    return this.#options.nextServerMs / (isSilent ? silentShare : 1);
  }
}

async function exchange(
  request: ForwardRequest,
  server: Upstream,
  signal: AbortSignal,
): Promise<Buffer | undefined> {
  const query = Buffer.from(request.bytes);
  const id = randomInt(0x1_00_00);
  query.writeUInt16BE(id);
  const responses = request.transport === "udp" ? overUdp : overTcp;
  for await (const response of responses(query, server, signal))
    if (isResponseTo(response, id, request.question)) return response;
  return undefined;
}

/** A connected socket receives only from the server, and fails at once if the server's port is closed. */
async function* overUdp(
  query: Buffer,
  { address, port }: Upstream,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  const socket = createSocket(address.includes(":") ? "udp6" : "udp4").on("error", () => undefined);
  try {
    socket.connect(port, address);
    await once(socket, "connect", { signal });
    const messages = on(socket, "message", { signal }) as AsyncIterable<[Buffer]>;
    socket.send(query);
    for await (const [message] of messages) yield message;
  } finally {
    socket.close();
  }
}

async function* overTcp(
  query: Buffer,
  { address, port }: Upstream,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  const socket = connect({ host: address, port, signal, noDelay: true }).on("error", () => undefined);
  socket.write(frame(query));
  yield* messagesOf(socket);
}
