import type { ServerResponse } from "node:http";
import type { KernelSender } from "../../../base/net/kernel-sender.ts";
import type { Chunk, SentFile } from "./open-file.ts";

/** The number of chunks that may be queued on the socket: the one being sent, and the next. */
const chunksAhead = 2;

/**
 * Node reports that a socket is writable again only after one of its own writes. A transfer therefore alternates: Node writes
 * a chunk of this size, and then the kernel sends from the file until the socket is full.
 */
const nodeChunkBytes = 16 * 1024;

export type TransferOptions = {
  from: number;
  to: number;
  onProgress: () => void;
  /** The time for which the client may read nothing. */
  patienceMs: number;
  /** Called if the file changed, or could not be read. */
  onBroken: () => void;
  /** Called when the socket can take more. The owner must then call `sendByKernel`. */
  onReady: (transfer: Transfer) => void;
};

/** Sends one file as the body of a response whose headers are written. */
export class Transfer {
  readonly #response: ServerResponse;
  readonly #file: SentFile;
  readonly #options: TransferOptions;
  readonly #sending = new Set<Chunk>();
  readonly #sender: KernelSender;
  #byKernel: boolean;
  #at: number;
  #taking = false;
  #closed = false;
  /** The time since which a queued chunk has waited for the client to read. */
  #sinceMs = 0;

  constructor(response: ServerResponse, file: SentFile, options: TransferOptions, sender: KernelSender) {
    this.#response = response;
    this.#file = file;
    this.#options = options;
    this.#at = options.from;
    this.#sender = sender;
    this.#byKernel = file.kernel !== undefined;
  }

  /** Writes chunks until the socket has as many as may be queued. */
  pump(): void {
    const most = this.#byKernel ? 1 : chunksAhead;
    while (!this.#closed && !this.#taking && this.#left() > 0 && this.#sending.size < most) {
      const chunk = this.#file.take(
        this.#at,
        this.#byKernel ? Math.min(nodeChunkBytes, this.#left()) : this.#left(),
      );
      if (chunk instanceof Promise) {
        this.#taking = true;
        void this.#await(chunk);
      } else this.#write(chunk);
    }
  }

  /** Lets the kernel send at most `mostBytes` directly from the file. Returns the number of bytes sent. */
  sendByKernel(mostBytes: number): number {
    const { kernel } = this.#file;
    const { socket } = this.#response;
    if (this.#closed || kernel === undefined || socket === null) return 0;
    const length = Math.min(mostBytes, kernel.readyBytes() - this.#at, this.#left());
    const sent = length > 0 ? this.#sender.send(socket, kernel.descriptor, this.#at, length) : "full";
    if (typeof sent === "number") return this.#sent(sent, length);
    if (sent === "gone") socket.destroy();
    else {
      if (sent === "unable") this.#byKernel = false;
      this.pump();
    }
    return 0;
  }

  isStuck(nowMs: number): boolean {
    return this.#sending.size > 0 && nowMs - this.#sinceMs >= this.#options.patienceMs;
  }

  /** Resets the connection, so that the kernel also discards the data that the client has not read. */
  cut(): void {
    const { socket } = this.#response;
    // Node cannot reset a TLS socket.
    if (socket !== null && "encrypted" in socket) socket.destroy();
    else socket?.resetAndDestroy();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const chunk of this.#sending) chunk.release();
    this.#sending.clear();
    this.#file.close();
  }

  #left(): number {
    return this.#options.to - this.#at;
  }

  async #await(taking: Promise<Chunk>): Promise<void> {
    try {
      const chunk = await taking;
      this.#taking = false;
      this.#write(chunk);
      this.pump();
    } catch {
      this.#break();
    }
  }

  #write(chunk: Chunk): void {
    if (this.#closed) {
      chunk.release();
      return;
    }
    if (this.#sending.size === 0) this.#sinceMs = performance.now();
    this.#sending.add(chunk);
    this.#at += chunk.bytes.length;
    this.#response.write(chunk.bytes, () => this.#written(chunk));
    if (this.#left() === 0) this.#response.end();
  }

  #written(chunk: Chunk): void {
    if (!this.#sending.delete(chunk)) return;
    chunk.release();
    this.#sinceMs = performance.now();
    this.#options.onProgress();
    if (this.#byKernel && this.#left() > 0) this.#options.onReady(this);
    else this.pump();
  }

  #sent(bytes: number, requested: number): number {
    this.#at += bytes;
    this.#options.onProgress();
    if (this.#left() === 0) this.#response.end();
    else if (bytes === requested) this.#options.onReady(this);
    else this.pump();
    return bytes;
  }

  /** Closes the connection. After Content-Length has been sent, that is the only way to report a failure. */
  #break(): void {
    if (this.#closed) return;
    this.#options.onBroken();
    this.#response.destroy();
  }
}
