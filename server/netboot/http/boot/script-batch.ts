import type { ServerResponse } from "node:http";
import { sendText } from "./boot-response.ts";

/**
 * The maximum size of a batch. Node stops reading from a client only when unsent responses pile up, so without this
 * limit a client could pipeline any number of requests.
 */
const batchLimit = 128;

type ScriptRequest = { response: ServerResponse; render: () => string; onError: (error: unknown) => void };

/**
 * Collects the script requests of one event-loop iteration, renders them all at its end, and then sends them all. If each
 * request were served alone, the HTTP parser, the renderer and the kernel's TCP code would evict each other from the CPU caches.
 */
export class ScriptBatch {
  #pending: ScriptRequest[] = [];

  /** Adds a request. If rendering or sending throws, `onError` gets the error and must send the response. */
  add(request: ScriptRequest): void {
    if (this.#pending.length === 0) setImmediate(() => this.#flush());
    if (this.#pending.push(request) === batchLimit) this.#flush();
  }

  #flush(): void {
    const batch = this.#pending;
    this.#pending = [];
    const rendered: (Omit<ScriptRequest, "render"> & { text: string })[] = [];
    for (const { response, render, onError } of batch) {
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
