import type { Request, Response } from "express";
import { AppError } from "../../base/lib/errors.ts";
import { drained } from "./list-stream.ts";
import type { Feed } from "./route.ts";

/** A comment this often keeps the connection from looking dead. */
const keepAliveMs = 15_000;
/** A client with this much unread data is disconnected. It can resume with `Last-Event-ID`. */
const backlogBytes = 1_048_576;

export type EventSource = {
  feed: Feed<unknown>;
  /** Stored items that the client has missed. They are sent before the new ones. */
  missed: AsyncIterable<unknown> | undefined;
  /** Returns false once the caller's token has expired or has been removed. */
  isAllowed: () => boolean;
};

/** Returns the ID of the last event that a reconnecting client received. @throws AppError("invalid") */
export function lastEventId(request: Request): number | undefined {
  const id = request.get("last-event-id") ?? "";
  if (id === "") return undefined;
  if (/^\d{1,15}$/.test(id)) return Number(id);
  throw new AppError("invalid", "the header Last-Event-ID must be the ID of an event");
}

/** Sends server-sent events (WHATWG HTML, section 9.2) until the client disconnects. */
export async function streamEvents(
  response: Response,
  { feed, missed, isAllowed }: EventSource,
): Promise<void> {
  if (response.destroyed) return;
  const write = (text: string): void => {
    if (response.writableLength > backlogBytes || !isAllowed()) response.destroy();
    else response.write(Buffer.from(text));
  };
  // New items wait here during the replay, so that none is lost between the two.
  let waiting: { sequence: number; text: string }[] | undefined = missed === undefined ? undefined : [];
  let waitingBytes = 0;
  response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" });
  const unsubscribe = feed((item) => {
    const text = eventText(item);
    if (waiting === undefined) return write(text);
    waitingBytes += text.length;
    if (waitingBytes > backlogBytes) response.destroy();
    else waiting.push({ sequence: sequenceOf(item) ?? Infinity, text });
  });
  const timer = setInterval(() => write(":\n\n"), keepAliveMs);
  response.once("close", () => {
    unsubscribe();
    clearInterval(timer);
  });
  response.flushHeaders();
  if (missed === undefined) return;

  let replayed = 0;
  for await (const item of missed) {
    write(eventText(item));
    replayed = sequenceOf(item) ?? replayed;
    if (response.destroyed) return;
    if (response.writableNeedDrain) await drained(response);
  }
  for (const { sequence, text } of waiting ?? []) if (sequence > replayed) write(text);
  waiting = undefined;
}

function sequenceOf(item: unknown): number | undefined {
  const { sequence } = Object(item) as { sequence?: unknown };
  return typeof sequence === "number" ? sequence : undefined;
}

function eventText(item: unknown): string {
  const sequence = sequenceOf(item);
  return `${sequence === undefined ? "" : `id: ${sequence}\n`}data: ${JSON.stringify(item)}\n\n`;
}
