import type { Response } from "express";
import type { LazyList } from "../lib/lazy-list.ts";
import { inBatches, pacer } from "../lib/steps.ts";

/** Items made at a time: packets are answered in between, and the text stays small enough for the young generation. */
const itemsAtOnce = 50;

/**
 * Streams `{"NAME":[…]}` with backpressure. Building a list of 100,000 items at once would block the event loop and use
 * hundreds of megabytes. If an item fails, the connection is destroyed, so that a partial list cannot look complete.
 */
export async function streamList(response: Response, name: string, items: LazyList<unknown>): Promise<void> {
  const first = await items.slice(0, itemsAtOnce); // what fails, fails mostly here: in time for an error answer
  response.type("json").write(`{${JSON.stringify(name)}:[`);
  try {
    await writeItems(response, first, "");
    for (let at = itemsAtOnce; at < items.length; at += itemsAtOnce) {
      await new Promise((resolve) => setImmediate(resolve));
      await writeItems(response, await items.slice(at, at + itemsAtOnce), ",");
    }
    response.end("]}");
  } catch {
    response.destroy();
  }
}

/** Sends a JSON value. An object with a long list among its fields is streamed, so that it does not hold up the event loop. */
export async function sendJson(response: Response, value: unknown): Promise<void> {
  const fields = Object.entries(Object(value) as object).filter(([, field]) => field !== undefined);
  if (Array.isArray(value) || !fields.some(([, field]) => Array.isArray(field) && field.length > itemsAtOnce))
    return void response.json(value);
  const pause = pacer();
  response.type("json");
  try {
    for (const [index, [name, field]] of fields.entries()) {
      response.write(
        `${index === 0 ? "{" : ","}${JSON.stringify(name)}:${Array.isArray(field) ? "[" : JSON.stringify(field)}`,
      );
      if (!Array.isArray(field)) continue;
      let separator = "";
      for (const items of inBatches(field, itemsAtOnce)) {
        await writeItems(response, items, separator);
        await pause();
        separator = ",";
      }
      response.write("]");
    }
    response.end("}");
  } catch {
    response.destroy();
  }
}

async function writeItems(response: Response, answers: readonly unknown[], before: string): Promise<void> {
  if (answers.length === 0) return;
  const text = answers.map((answer) => JSON.stringify(answer)).join(",");
  if (response.destroyed) throw new Error("the client disconnected");
  // Node counts a string in bytes here but in characters on the socket, so after non-ASCII text it may never emit "drain".
  if (!response.write(Buffer.from(before + text))) await drained(response);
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
