import { EventEmitter, once } from "node:events";
import type { ConsoleLink } from "../../state/model/power.ts";
import type { ConsoleOutput } from "../../state/model/responses/power.ts";

/** Output that a reader can fall behind by without missing any. */
const backlogBytes = 256 * 1024;

/** One connection to a node's serial console, shared by all its readers. A slow reader skips output. */
export class ConsoleSession {
  readonly #changes = new EventEmitter().setMaxListeners(0);
  #link: ConsoleLink | undefined;
  #backlog = Buffer.alloc(0);
  #position = 0;
  #ended: string | undefined;
  /** When a client last read or wrote, by `performance.now()`. */
  usedAtMs: number = -Infinity;

  /** The number of bytes received so far. */
  get position(): number {
    return this.#position;
  }

  get ended(): string | undefined {
    return this.#ended;
  }

  attach(link: ConsoleLink): void {
    this.#link = link;
    void link.ended.then((reason) => this.#end(reason));
  }

  receive(bytes: Buffer): void {
    this.#backlog = Buffer.concat([this.#backlog, bytes]).subarray(-backlogBytes);
    this.#position += bytes.length;
    this.#changes.emit("change");
  }

  /** Returns the output after a position. If there is none, waits for some until `signal` aborts. */
  async read(after: number, signal: AbortSignal): Promise<ConsoleOutput> {
    this.usedAtMs = performance.now();
    if (after >= this.#position && this.#ended === undefined)
      await once(this.#changes, "change", { signal }).catch(() => undefined);
    this.usedAtMs = performance.now();
    const data = this.#backlog.subarray(Math.max(0, this.#backlog.length - (this.#position - after)));
    const ended = this.#ended === undefined ? {} : { ended: this.#ended };
    return { data: data.toString("base64"), next: this.#position, ...ended };
  }

  write(bytes: Uint8Array): void {
    this.usedAtMs = performance.now();
    this.#link?.write(bytes);
  }

  async close(reason: string): Promise<void> {
    this.#end(reason);
    await this.#link?.close();
  }

  #end(reason: string): void {
    this.#ended ??= reason;
    this.#changes.emit("change");
  }
}
