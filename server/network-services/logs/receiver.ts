import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Counters } from "../../base/lib/counters.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Ip } from "../../base/lib/ipv6.ts";
import type { Log } from "../../base/lib/log.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { DeviceAddress } from "../../base/net/device-socket.ts";
import { TcpListeners } from "../../base/net/tcp-listeners.ts";
import { parseJournalLine, type ReceivedEntry } from "./journal-json.ts";
import type { JournalStore } from "./store.ts";

/*
 * The protocol has lines of text on one TCP connection; templates/node/send-journal.hbs is the client. It starts TLS first.
 *
 *     node   provision-journal 1 NODE-ID TOKEN BOOT-ID
 *     head   ok [CURSOR]                 the last stored entry of this boot; or "denied"
 *     node   the output of journalctl --output=json, from that entry on
 *     head   an empty line every 10 s
 */

export type JournalReceiverDeps = {
  listener: DeviceAddress;
  store: JournalStore;
  /** Starts TLS as the server. */
  acceptTls: (socket: Socket) => Socket;
  /** Returns the node if both the token and the source address are its own. */
  authenticate: (nodeId: number, token: string, address: Ip) => ClusterNode | undefined;
  exists: (node: ClusterNode) => boolean;
  log: Log;
};

const greeting = /^provision-journal 1 (\d{1,15}) ([0-9a-f]{64}) ([0-9a-f]{32})$/;
const greetingMs = 10_000;
const maxGreetingBytes = 256;
const keepAliveMs = 10_000;
/** journalctl writes a byte of a binary message as up to four characters. */
const maxLineBytes = 256 * 1024;
/** A faster node is slowed down; its entries wait in its own journal. */
const bytesPerSecond = 1024 * 1024;
/** Many nodes can share the address of a NAT gateway. */
const connectionLimits = { total: 16_384, perClient: 1024 };

/** Receives the journals of the nodes. It can be started again after `stop`. */
export class JournalReceiver {
  readonly #deps: JournalReceiverDeps;
  readonly #counters = new Counters();
  readonly #senders = new Map<number, Socket>();
  readonly #tcp = new TcpListeners(connectionLimits, {
    serve: (socket, client) => this.#serve(socket, client),
    onExcess: () => this.#counters.add("dropped.connections"),
  });
  #keepAlive: NodeJS.Timeout | undefined;
  #writeError: string | undefined;
  #hasWritten = false;

  constructor(deps: JournalReceiverDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    await this.#tcp.listen(this.#deps.listener);
    this.#keepAlive = setInterval(() => {
      for (const socket of this.#senders.values()) if (!socket.writableNeedDrain) socket.write("\n");
    }, keepAliveMs);
  }

  async stop(): Promise<void> {
    clearInterval(this.#keepAlive);
    await this.#tcp.close();
    await this.#deps.store.idle();
  }

  /** Why the last write failed, until one succeeds. */
  get writeError(): string | undefined {
    return this.#writeError;
  }

  get hasWritten(): boolean {
    return this.#hasWritten;
  }

  get connectedNodes(): number {
    return this.#senders.size;
  }

  counters(): Readonly<Record<string, number>> {
    return this.#counters.all();
  }

  async #serve(plain: Socket, client: Ip): Promise<void> {
    const deadline = setTimeout(() => plain.destroy(), greetingMs);
    plain.once("close", () => clearTimeout(deadline));
    const socket = this.#deps.acceptTls(plain);
    const chunks = socket.iterator({ destroyOnReturn: false }) as AsyncIterator<Buffer>;
    const { line, rest } = await readGreeting(chunks);
    clearTimeout(deadline);
    const [, id, token = "", boot = ""] = greeting.exec(line) ?? [];
    const node = id === undefined ? undefined : this.#deps.authenticate(Number(id), token, client);
    if (node === undefined) {
      this.#counters.add("denied");
      socket.write("denied\n");
      return;
    }
    const writer = await this.#storing(this.#deps.store.openWriter(node, boot));
    socket.write(`ok ${writer.cursor ?? ""}\n`);
    this.#senders.get(node.id)?.destroy();
    this.#senders.set(node.id, socket);
    try {
      for await (const lines of linesOf(rest, chunks, () => this.#counters.add("dropped.too-long"))) {
        if (!this.#deps.exists(node)) return;
        await this.#storing(writer.append(() => this.#parse(lines)));
        [this.#writeError, this.#hasWritten] = [undefined, true];
      }
    } finally {
      if (this.#senders.get(node.id) === socket) this.#senders.delete(node.id);
    }
  }

  #parse(lines: Buffer): ReceivedEntry[] {
    const texts = lines.toString().split("\n");
    const entries: ReceivedEntry[] = [];
    let malformed = 0;
    // Parsing an invalid line is slow, and journalctl writes none.
    for (let at = 0; at < texts.length && malformed < 100; at += 1) {
      const entry = parseJournalLine(texts[at] ?? "");
      if (entry === undefined) malformed += 1;
      else entries.push(entry);
    }
    this.#counters.add("entries", entries.length);
    if (malformed > 0) this.#counters.add("dropped.malformed", texts.length - entries.length);
    return entries;
  }

  /** A failure closes the connection. The node reconnects and resends what was not stored. */
  async #storing<T>(operation: Promise<T>): Promise<T> {
    try {
      return await operation;
    } catch (error) {
      if (this.#writeError === undefined)
        this.#deps.log.error({ error: messageOf(error) }, "cannot store node logs");
      this.#writeError = messageOf(error);
      this.#counters.add("write-failed");
      throw error;
    }
  }
}

/** Returns an empty line if the client sends none within the limit. */
async function readGreeting(chunks: AsyncIterator<Buffer>): Promise<{ line: string; rest: Buffer }> {
  let bytes = Buffer.alloc(0);
  while (!bytes.includes("\n") && bytes.length <= maxGreetingBytes) {
    const next = await chunks.next();
    if (next.done === true) break;
    bytes = Buffer.concat([bytes, next.value]);
  }
  const end = bytes.indexOf("\n");
  return { line: bytes.toString("latin1", 0, Math.max(0, end)), rest: bytes.subarray(end + 1) };
}

/** Yields groups of whole lines, without the final line feed, at a limited rate. Skips a line that is too long. */
async function* linesOf(
  first: Buffer,
  chunks: AsyncIterator<Buffer>,
  onTooLong: () => void,
): AsyncGenerator<Buffer> {
  let bytes = first;
  let isSkipping = false;
  for (;;) {
    if (isSkipping) {
      const end = bytes.indexOf("\n");
      isSkipping = end === -1;
      bytes = bytes.subarray(isSkipping ? bytes.length : end + 1);
    }
    const end = bytes.lastIndexOf("\n");
    if (end > 0) yield bytes.subarray(0, end);
    bytes = bytes.subarray(end + 1);
    if (bytes.length > maxLineBytes) {
      onTooLong();
      isSkipping = true;
      bytes = Buffer.alloc(0);
    }
    const next = await chunks.next();
    if (next.done === true) return;
    bytes = Buffer.concat([bytes, next.value]);
    await sleep((next.value.length / bytesPerSecond) * 1000);
  }
}
