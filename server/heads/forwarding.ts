// Commands on the standby: its local socket -> the channel -> the active head's local socket.
import {
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as socketRequest,
  type ServerResponse,
} from "node:http";
import { pipeline } from "node:stream/promises";
import { AppError } from "../lib/errors.ts";
import type { Member } from "../model/member.ts";
import { pause } from "../os/timers.ts";
import type { MemberMachine } from "./machine.ts";
import { otherHead } from "./membership.ts";

const prefix = "/forward";

/** Passes the other head's commands to this head's socket, which lets this process name their user. */
export function acceptForwarded(
  { channel, membership }: MemberMachine,
  member: Member,
  socketPath: string,
): void {
  channel.heads.use(prefix, async (incoming, response) => {
    const notActive = new AppError("unavailable", `${membership().self.name} is not the active head`);
    if (member.role() !== "active") throw notActive;
    const { method, url: path, headers } = incoming;
    const upstream = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { socketPath, method, path, headers, signal: closeSignal(response), agent: false };
      incoming.pipe(socketRequest(options, resolve).on("error", () => reject(notActive)));
    });
    await relay(upstream, response);
  });
}

/** Sends a request to the active head as `user`, and relays the response. It waits for a takeover that is in progress. */
export async function forward(
  { channel, membership }: MemberMachine,
  member: Member,
  { incoming, response, user }: { incoming: IncomingMessage; response: ServerResponse; user: string },
): Promise<void> {
  const signal = closeSignal(response);
  const deadlineMs = performance.now() + 2 * membership().roster.takeoverMs;
  const activePeer = () => {
    const peer = otherHead(membership());
    const { hasMajority, heads } = member.status();
    const isActive = heads.some(
      ({ name, role, isAlive }) => name === peer?.name && role === "active" && isAlive,
    );
    return hasMajority && isActive ? peer : undefined;
  };
  while (activePeer() === undefined && performance.now() < deadlineMs && !signal.aborted)
    await pause(100, signal);
  const peer = activePeer();
  if (peer === undefined) {
    const { name, hasMajority } = member.status();
    throw hasMajority
      ? new AppError("unavailable", "no head is active", { hint: "provision head status" })
      : new AppError("unavailable", `${name} cannot reach a majority of the members, so it serves nothing`, {
          hint: "provision head status; if the other members are lost, provision head force",
        });
  }
  const headers: OutgoingHttpHeaders = { ...incoming.headers, "x-provision-user": user };
  const { method = "GET", url } = incoming;
  await relay(
    await channel.request(peer, { method, path: prefix + url, headers, body: incoming, signal }),
    response,
  );
}

function closeSignal(response: ServerResponse): AbortSignal {
  const closed = new AbortController();
  response.once("close", () => response.writableFinished || closed.abort());
  return closed.signal;
}

async function relay(upstream: IncomingMessage, response: ServerResponse): Promise<void> {
  const { connection: _connection, "keep-alive": _keepAlive, ...headers } = upstream.headers;
  // The client of an event stream waits for the headers before the first event.
  response.writeHead(upstream.statusCode ?? 502, headers).flushHeaders();
  // A failure closes the response, which the client reports as a lost connection.
  await pipeline(upstream, response).catch(() => undefined);
}
