import type { ServerResponse } from "node:http";
import { sendText } from "./boot-response.ts";

/** So many wait at most: a client that asks without reading is held back by what has been written to it. */
const batchLimit = 128;

type Asked = { response: ServerResponse; render: () => string; onError: (error: unknown) => void };

/**
 * Scripts that are asked for in one turn of the event loop are rendered together at its end, and then written together. One by one, parser,
 * renderer and the kernel's TCP push each other out of the processor's caches for every request.
 */
export class ScriptBatch {
  #asked: Asked[] = [];

  /** `onError` has to answer: it is given what is thrown. */
  add(asked: Asked): void {
    if (this.#asked.length === 0) setImmediate(() => this.#answer());
    if (this.#asked.push(asked) === batchLimit) this.#answer();
  }

  #answer(): void {
    const asked = this.#asked;
    this.#asked = [];
    const rendered: (Omit<Asked, "render"> & { text: string })[] = [];
    for (const { response, render, onError } of asked) {
      try {
        rendered.push({ response, onError, text: render() });
      } catch (error) {
        onError(error);
      }
    }
    for (const { response, text, onError } of rendered) {
      try {
        sendText(response, 200, text);
      } catch (error) {
        onError(error);
      }
    }
  }
}
