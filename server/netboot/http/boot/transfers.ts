import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { finished } from "node:stream";
import { KernelSender } from "../../../base/net/kernel-sender.ts";
import type { SentFile } from "./open-file.ts";
import { Transfer } from "./transfer.ts";

export type TransferCounters = {
  /** Transfers in progress. */
  active: number;
  /** Transfers that were aborted because the client stopped reading, or read too slowly. */
  cut: number;
  /** Transfers that were aborted because the file changed or could not be read to its end. */
  broken: number;
  /** Bytes that the kernel has sent without Node. */
  kernelBytes: number;
};

/** A new image version makes all nodes with `root=disk` download it. This limit leaves bandwidth for boots and for NFS. */
const prefetchLimit = 8;

/** The maximum number of pipelined file requests that may wait on one connection. Loaders do not pipeline. */
const queueLimit = 32;

/**
 * The bytes that the kernel may send in one event-loop iteration. That takes about a millisecond, and then packets and timers
 * are handled. One client may get all of them: its core is then woken once and finds the data in its cache, whereas smaller
 * shares mostly cause context switches (measured: 1.6 GB/s with shares of 512 KiB, and 3.3 GB/s with 4 MiB).
 */
const iterationBytes = 4 * 1024 * 1024;
/** Each send counts as at least this many bytes, because a send to a full socket takes time too. */
const leastShareBytes = 16 * 1024;

/** `patienceMs` replaces the default time for which the client may read nothing. */
type Sending = { from: number; to: number; onProgress?: (() => void) | undefined; patienceMs?: number };

/** Sends files as fast as their clients read them. A client that reads nothing for `patienceMs` is disconnected. */
export class Transfers {
  readonly #patienceMs: number;
  readonly #active = new Set<Transfer>();
  readonly #counters = { cut: 0, broken: 0, kernelBytes: 0 };
  readonly #queued = new WeakMap<Socket, number>();
  readonly #sender = new KernelSender();
  /** The transfers whose sockets can take more from the kernel, in the order in which they are served. */
  #ready: Transfer[] = [];
  #prefetches = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor({ patienceMs }: { patienceMs: number }) {
    this.#patienceMs = patienceMs;
  }

  /** Returns false if too many running nodes are downloading root files. Otherwise the response counts as one of them until it ends. */
  admitPrefetch(response: ServerResponse): boolean {
    if (this.#prefetches >= prefetchLimit) return false;
    this.#prefetches += 1;
    // Unlike a listener for `close`, this also runs if the response has ended already.
    finished(response, () => (this.#prefetches -= 1));
    return true;
  }

  counters(): TransferCounters {
    return { active: this.#active.size, ...this.#counters };
  }

  /** Sends the bytes between the offsets as the body of a response whose headers are written. Always closes the file. */
  send(
    response: ServerResponse,
    file: SentFile,
    { from, to, onProgress = nothing, patienceMs = this.#patienceMs }: Sending,
  ): void {
    const onBroken = (): void => {
      this.#counters.broken += 1;
    };
    const onReady = (ready: Transfer): void => this.#enqueue(ready);
    const options = { from, to, onProgress, patienceMs, onBroken, onReady };
    const transfer = new Transfer(response, file, options, this.#sender);
    const { socket } = response.req;
    if (socket.destroyed) {
      transfer.close();
      return;
    }
    this.#active.add(transfer);
    this.#timer ??= setInterval(() => this.#abortStalled(), this.#patienceMs / 4).unref();
    const end = (): void => this.#end(transfer);
    response.once("close", () => {
      socket.removeListener("close", end);
      end();
    });
    if (response.socket === null) this.#awaitPrevious(response, socket, transfer, end);
    else transfer.pump();
  }

  /**
   * Starts the response to a pipelined request when the previous response has ended. It listens on the socket, because a
   * waiting response gets no `close` event if the connection ends first.
   */
  #awaitPrevious(response: ServerResponse, socket: Socket, transfer: Transfer, end: () => void): void {
    const length = (this.#queued.get(socket) ?? 0) + 1;
    if (length > queueLimit) {
      socket.destroy();
      this.#end(transfer);
      return;
    }
    this.#queued.set(socket, length);
    socket.setMaxListeners(queueLimit + 10).once("close", end);
    response.once("socket", () => {
      this.#queued.set(socket, (this.#queued.get(socket) ?? 1) - 1);
      transfer.pump();
    });
  }

  #enqueue(transfer: Transfer): void {
    if (this.#ready.length === 0) setImmediate(() => this.#sendReady());
    this.#ready.push(transfer);
  }

  #sendReady(): void {
    const ready = this.#ready;
    this.#ready = [];
    let left = iterationBytes;
    let served = 0;
    while (served < ready.length && left > 0) {
      const transfer = ready[served];
      served += 1;
      const bytes = transfer?.sendByKernel(left) ?? 0;
      this.#counters.kernelBytes += bytes;
      left -= Math.max(leastShareBytes, bytes);
    }
    // The transfers that were not served go first in the next iteration.
    const others = ready.slice(served);
    if (this.#ready.length === 0 && others.length > 0) setImmediate(() => this.#sendReady());
    this.#ready = [...others, ...this.#ready];
  }

  #end(transfer: Transfer): void {
    transfer.close();
    this.#active.delete(transfer);
    if (this.#active.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #abortStalled(): void {
    const nowMs = performance.now();
    for (const transfer of this.#active) {
      if (!transfer.isStuck(nowMs)) continue;
      this.#counters.cut += 1;
      transfer.cut();
    }
  }
}

const nothing = (): void => undefined;
