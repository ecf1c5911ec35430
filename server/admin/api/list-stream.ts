import type { Response } from "express";
import { isLazyList, type LazyList } from "../../base/lib/lazy-list.ts";
import { pacer } from "../../base/lib/slices.ts";

/** Number of items that are computed and written at once. Their text is small enough for V8's young generation. */
const itemsAtOnce = 50;

type List = LazyList<unknown> | readonly unknown[];

function isStreamed(field: unknown): field is List {
  return Array.isArray(field) ? field.length > itemsAtOnce : isLazyList(field);
}

/**
 * Sends a JSON value. The fields of an object that are lazy lists or long arrays are streamed with backpressure: building
 * 100,000 items at once would block the event loop and use hundreds of megabytes. If an item fails after the response has
 * started, the connection is destroyed, so that a partial list cannot look complete.
 */
export async function sendJson(response: Response, value: unknown): Promise<void> {
  const fields = Object.entries(Object(value) as object).filter(([, field]) => field !== undefined);
  if (Array.isArray(value) || !fields.some(([, field]) => isStreamed(field)))
    return void response.json(value);
  const pause = pacer();
  let unsent = "";
  response.type("json");
  try {
    for (const [index, [name, field]] of fields.entries()) {
      unsent += `${index === 0 ? "{" : ","}${JSON.stringify(name)}:${isStreamed(field) ? "[" : JSON.stringify(field)}`;
      if (!isStreamed(field)) continue;
      for (let at = 0; at < field.length; at += itemsAtOnce) {
        const items = JSON.stringify(await field.slice(at, at + itemsAtOnce)).slice(1, -1);
        await write(response, `${unsent}${at === 0 ? "" : ","}${items}`);
        unsent = "";
        await pause();
      }
      unsent += "]";
    }
    response.end(`${unsent}}`);
  } catch (error) {
    if (!response.headersSent && !response.destroyed) throw error;
    response.destroy();
  }
}

async function write(response: Response, text: string): Promise<void> {
  if (response.destroyed) throw new Error("the client disconnected");
  // Node counts a string in bytes here but in characters on the socket, so after non-ASCII text it may never emit "drain".
  if (!response.write(Buffer.from(text))) await drained(response);
}

/** Resolves when the client has read what was written, or has disconnected. */
export function drained(response: Response): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off("drain", done).off("close", done);
      resolve();
    };
    response.on("drain", done).on("close", done);
  });
}
