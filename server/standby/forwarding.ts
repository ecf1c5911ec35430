// Commands on the standby: its local socket -> the channel -> the active head's local socket.
import {
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as socketRequest,
  type ServerResponse,
} from "node:http";
import { pipeline } from "node:stream/promises";
import { AppError } from "../base/lib/errors.ts";
import type { Member } from "../state/model/member.ts";
import { pause } from "../base/os/timers.ts";
import type { MemberMachine } from "./machine.ts";
import { otherHead, type RosterMember } from "./membership.ts";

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

/** Sends a request to the active head as `user`, and relays the response. */
export async function forward(
  machine: MemberMachine,
  member: Member,
  { incoming, response, user }: { incoming: IncomingMessage; response: ServerResponse; user: string },
): Promise<void> {
  const signal = closeSignal(response);
  const peer = await activeHead(machine, member, signal);
  const headers: OutgoingHttpHeaders = { ...incoming.headers, "x-provision-user": user };
  const { method = "GET", url } = incoming;
  const request = { method, path: prefix + url, headers, body: incoming, signal };
  await relay(await machine.channel.request(peer, request), response);
}

/** Calls `ask` with the active head, and explains the error of one that lacks the route. */
export async function withActiveHead<Result>(
  machine: MemberMachine,
  member: Member,
  signal: AbortSignal,
  ask: (active: RosterMember) => Promise<Result>,
): Promise<Result> {
  const active = await activeHead(machine, member, signal);
  return await ask(active).catch((cause: unknown) => {
    if (!(cause instanceof AppError) || cause.code !== "not-found") throw cause;
    throw new AppError("conflict", `the active head ${active.name} has an older version of Provision`, {
      hint: `run the command on ${active.name}, or finish the upgrade`,
      cause,
    });
  });
}

/** Returns the other head if it is active. It waits for a takeover that is in progress. @throws AppError("unavailable") */
async function activeHead(
  { membership }: MemberMachine,
  member: Member,
  signal: AbortSignal,
): Promise<RosterMember> {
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
    const { name, hasMajority, isRefused, problem } = member.status();
    if (isRefused === true && problem !== undefined)
      throw new AppError("unavailable", problem.message, problem);
    throw hasMajority
      ? new AppError("unavailable", "no head is active", { hint: "provision head status" })
      : new AppError("unavailable", `${name} cannot reach a majority of the members, so it serves nothing`, {
          hint: "provision head status; if the other members are lost, provision head force",
        });
  }
  return peer;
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
