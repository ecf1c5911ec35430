// The members' HTTPS connections to one another. Both sides present a certificate, and the roster decides what its key may do.
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders } from "node:http";
import { Agent, createServer, request, type RequestOptions, type Server } from "node:https";
import { Readable } from "node:stream";
import { json } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import express, { type RequestHandler, type Router } from "express";
import { jsonErrorHandler } from "../netboot/http/error-handler.ts";
import { AppError, type ErrorCode, messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { trackConnections } from "../base/net/open-connections.ts";
import type { ErrorResponse } from "../state/model/responses/errors.ts";
import { memberIdOf, type MemberTls } from "./certificates.ts";
import { memberPorts, type Membership, type RosterMember } from "./membership.ts";

export type ChannelRequest = {
  method?: string;
  path: string;
  headers?: OutgoingHttpHeaders;
  body?: string | Uint8Array | Readable;
  signal?: AbortSignal;
};

type Peer = Pick<RosterMember, "id" | "name" | "address">;

const callTimeoutMs = 10_000;
const maxConnections = 512;

export class Channel {
  /** Routes for machines without a certificate, which must authenticate in another way. */
  readonly anyone: Router = express.Router();
  /** Routes for every machine that has ever joined, including the witness and removed machines. */
  readonly certified: Router = express.Router();
  /** Routes for the heads in the current roster. No body parser is installed. */
  readonly heads: Router = express.Router();
  readonly #tls: MemberTls;
  readonly #membership: () => Membership;
  readonly #server: Server;
  readonly #closeConnections: () => void;
  readonly #agents = new Map<string, Agent>();

  constructor(tls: MemberTls, membership: () => Membership, log: Log) {
    this.#tls = tls;
    this.#membership = membership;
    const isHead = (id: string): boolean =>
      membership().roster.members.some((member) => member.id === id && member.role === "head");
    const app = express()
      .disable("x-powered-by")
      .disable("etag")
      .use(this.anyone)
      .use(
        admit(() => true, "a member's certificate"),
        this.certified,
      )
      .use(admit(isHead, "the certificate of a current head"), this.heads)
      .use(({ method, path }) => {
        throw new AppError("not-found", `${membership().self.name} does not serve ${method} ${path}`);
      })
      .use(jsonErrorHandler(log));
    // An image may take longer than any limit on a whole request.
    const limits = { requestTimeout: 0, headersTimeout: 10_000, handshakeTimeout: 10_000, keepAlive: true };
    this.#server = createServer(
      { ...tls, ...limits, requestCert: true, rejectUnauthorized: false, minVersion: "TLSv1.3" },
      app,
    );
    this.#server.maxConnections = maxConnections;
    this.#closeConnections = trackConnections(this.#server);
  }

  async start(): Promise<void> {
    const { address } = this.#membership().self;
    try {
      await once(this.#server.listen(memberPorts.channel, address), "listening");
    } catch (error) {
      const message = `cannot listen on ${address}:${memberPorts.channel}: ${messageOf(error)}`;
      throw new AppError("environment", message, { cause: error });
    }
  }

  async stop(): Promise<void> {
    for (const agent of this.#agents.values()) agent.destroy();
    this.#server.close();
    this.#closeConnections();
  }

  /** Sends a request and returns the response, whatever its status. It has no time limit but `signal`. */
  request(peer: Peer, options: ChannelRequest): Promise<IncomingMessage> {
    return send(peer, { agent: this.#agentFor(peer) }, options);
  }

  /** Sends a GET request, or a POST request with a JSON body. @throws AppError with the peer's error */
  async call<Result>(peer: Peer, path: string, body?: unknown, timeoutMs = callTimeoutMs): Promise<Result> {
    return readResult(await this.request(peer, jsonRequest(path, body, timeoutMs)));
  }

  /** Each peer has an agent of its own, because a connection that is reused is not verified again. */
  #agentFor({ id, name }: Peer): Agent {
    const agent =
      this.#agents.get(id) ??
      new Agent({
        ...this.#tls,
        keepAlive: true,
        maxCachedSessions: 0,
        localAddress: this.#membership().self.address,
        checkServerIdentity: (_host, { raw }) =>
          memberIdOf(new X509Certificate(raw).publicKey) === id
            ? undefined
            : new Error(`the certificate is not that of ${name}`),
      });
    this.#agents.set(id, agent);
    return agent;
  }
}

/** Returns the ID of the key with which the other side of a connection has authenticated. */
export function peerIdOf(socket: TLSSocket): string | undefined {
  const certificate = socket.getPeerX509Certificate();
  return certificate && memberIdOf(certificate.publicKey);
}

function admit(isAllowed: (id: string) => boolean, needed: string): RequestHandler {
  const ids = new WeakMap<object, string | undefined>();
  return (incoming, _response, next) => {
    const socket = incoming.socket as TLSSocket;
    if (!ids.has(socket)) ids.set(socket, socket.authorized ? peerIdOf(socket) : undefined);
    const id = ids.get(socket);
    if (id === undefined || !isAllowed(id)) throw new AppError("forbidden", `this request needs ${needed}`);
    next();
  };
}

export function jsonRequest(path: string, body: unknown, timeoutMs = callTimeoutMs): ChannelRequest {
  const signal = AbortSignal.timeout(timeoutMs);
  if (body === undefined) return { path, signal };
  const headers = { "content-type": "application/json" };
  return { method: "POST", path, headers, body: JSON.stringify(body), signal };
}

/** @throws AppError("unavailable") if no response arrives */
export function send(
  { name, address }: Omit<Peer, "id">,
  connection: RequestOptions,
  { body, ...options }: ChannelRequest,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const outgoing = request(
      { host: address, port: memberPorts.channel, ...connection, ...options },
      resolve,
    );
    outgoing.on("error", (cause) => {
      const reason = cause.name === "AbortError" ? "no response" : messageOf(cause);
      reject(new AppError("unavailable", `cannot reach ${name} at ${address}: ${reason}`, { cause }));
    });
    if (body instanceof Readable) body.on("error", (error) => outgoing.destroy(error)).pipe(outgoing);
    else outgoing.end(body);
  });
}

/** Returns the JSON body of a successful response. @throws AppError with the error that the response reports */
export async function readResult<Result>(response: IncomingMessage): Promise<Result> {
  const body = await json(response);
  if (response.statusCode === 200) return body as Result;
  const { code, message, hint, faults: errors } = body as ErrorResponse;
  throw new AppError(code as ErrorCode, message, {
    errors: errors.map(({ place, message: text }) => ({ path: place === "" ? [] : [place], message: text })),
    ...(hint === undefined ? {} : { hint }),
  });
}
