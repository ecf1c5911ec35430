import type { Response } from "express";
import type { EventFeed } from "../services/events.ts";

/** A comment this often keeps the connection from looking dead. */
const keepAliveMs = 15_000;
/** A reader that has not taken this much in is cut off: the head does not keep its events for it. */
const backlogBytes = 1_048_576;

/** Sends server-sent events (WHATWG HTML, section 9.2) until the client disconnects. */
export function streamEvents(response: Response, subscribe: EventFeed): void {
  response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" });
  response.flushHeaders();
  const unsubscribe = subscribe((event) => {
    response.write(`id: ${event.sequence}\ndata: ${JSON.stringify(event)}\n\n`);
    if (response.writableLength > backlogBytes) response.destroy();
  });
  const timer = setInterval(() => response.write(":\n\n"), keepAliveMs);
  response.once("close", () => {
    unsubscribe();
    clearInterval(timer);
  });
}
