import type { Response } from "express";
import type { LazyList } from "../lib/lazy-list.ts";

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

async function writeItems(response: Response, answers: readonly unknown[], before: string): Promise<void> {
  if (answers.length === 0) return;
  const text = answers.map((answer) => JSON.stringify(answer)).join(",");
  if (response.destroyed) throw new Error("the client disconnected");
  if (!response.write(before + text)) await drained(response);
}

function drained(response: Response): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off("drain", done).off("close", done);
      resolve();
    };
    response.on("drain", done).on("close", done);
  });
}
