import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";
import { createSecureContext, TLSSocket } from "node:tls";
import { zstdCompressSync } from "node:zlib";
import { z } from "zod";
import {
  type PackedHeader,
  resumptionHeader,
  type SentContent,
  type UpdateHeader,
  type UpdateRequest,
  updatesProtocol,
} from "../../../common/updates.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { Update } from "../../nodes/overlay/files/manifest.ts";
import type { LiveUpdates } from "../../nodes/overlay/live-updates.ts";
import type { RefusalLog } from "../../netboot/tracker/refusal-log.ts";
import type { Registry } from "../../nodes/trust/registry.ts";
import { SendQueue } from "./send-queue.ts";

export type UpdateChannelDeps = {
  directory: Pick<Directory, "byId">;
  credentials: Pick<Credentials, "prove" | "digestOf">;
  registry: Pick<Registry, "authorityCertificate" | "headIdentity" | "holdsKey">;
  refusals: Pick<RefusalLog, "warn">;
  liveUpdates: Pick<LiveUpdates, "update" | "versions">;
};

const requestSchema: z.ZodType<UpdateRequest> = z.object({
  have: z.array(z.string()),
  zstd: z.boolean().optional(),
});
const maxRequestLength = 1 << 20;
const idleLimitMs = 30_000;

/** An agent can resume its TLS session for this long, which is the maximum of TLS 1.3. A restart of the head ends all sessions. */
const sessionSeconds = 7 * 24 * 3600;

/** Serves live updates over TLS, on connections that agents upgrade from HTTP (common/updates.ts). */
export class UpdateChannel {
  readonly #deps: UpdateChannelDeps;
  readonly #sockets = new Set<Duplex>();
  readonly #queue = new SendQueue();
  readonly #counters = { "updates.sent": 0, "updates.resumed": 0, "updates.failed": 0 };
  readonly #context = reconcile({
    inputs: () => [this.#deps.registry.authorityCertificate()],
    run: () =>
      createSecureContext({
        ...this.#deps.registry.headIdentity(),
        minVersion: "TLSv1.3",
        // OpenSSL resumes sessions with client certificates only in a named context.
        sessionIdContext: updatesProtocol,
        sessionTimeout: sessionSeconds,
      }),
  });

  constructor(deps: UpdateChannelDeps) {
    this.#deps = deps;
  }

  counters(): Readonly<Record<string, number>> {
    return { ...this.#counters };
  }

  watch(server: Server): void {
    // Other requests with an Upgrade header, such as curl's for HTTP/2, are served as usual.
    const shouldUpgradeCallback = ({ headers }: IncomingMessage): boolean =>
      headers.upgrade === updatesProtocol;
    Object.assign(server, { shouldUpgradeCallback });
    server.on("upgrade", (request: IncomingMessage, socket: Duplex) => this.#upgrade(request, socket));
  }

  /** Closes all connections. An HTTP server does not track those that were upgraded. */
  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #upgrade(request: IncomingMessage, socket: Duplex): void {
    const { directory, refusals } = this.#deps;
    const ip = request.socket.remoteAddress ?? "";
    socket.on("error", () => undefined);
    const node = directory.byId(Number(/^\/node\/(\d+)\/updates$/.exec(request.url ?? "")?.[1]));
    if (node === undefined) {
      refusals.warn({ ip }, "rejected a request for updates of an unknown node");
      socket.end("HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: 0\r\n\r\n", () =>
        socket.destroy(),
      );
      return;
    }
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${updatesProtocol}\r\n` +
        `${resumptionHeader}: yes\r\n\r\n`,
    );
    // The client's key is compared with the certified one, which is stricter than verifying its certificate.
    const options = { isServer: true, requestCert: true, rejectUnauthorized: false };
    const secure = new TLSSocket(socket, { ...options, secureContext: this.#context() });
    this.#sockets.add(secure);
    secure.on("close", () => this.#sockets.delete(secure));
    secure.on("error", () => undefined);
    secure.setTimeout(idleLimitMs, () => secure.destroy());
    this.#serve(node, secure).catch((error: unknown) => {
      this.#counters["updates.failed"] += 1;
      refusals.warn({ node: node.name, ip, error: messageOf(error) }, "could not send a live update");
      secure.destroy();
    });
  }

  async #serve(node: ClusterNode, socket: TLSSocket): Promise<void> {
    const { credentials, registry, liveUpdates } = this.#deps;
    const line = await readLine(socket, () => {
      // A resumed session has the certificate of its first handshake.
      const key = socket.getPeerX509Certificate()?.publicKey;
      return key !== undefined && registry.holdsKey(node.id, credentials.digestOf(node) ?? "", key);
    });
    const request = requestSchema.parse(JSON.parse(line));
    const parts = await this.#response(await liveUpdates.update(node), request);
    if (socket.isSessionReused()) this.#counters["updates.resumed"] += 1;
    const isSent = await this.#queue.send(parts, socket, socket);
    this.#counters[isSent ? "updates.sent" : "updates.failed"] += 1;
  }

  async #response({ manifest, contents }: Update, { have, zstd }: UpdateRequest): Promise<Uint8Array[]> {
    const known = new Set(have);
    const sent: SentContent[] = [];
    const parts: Uint8Array[] = [];
    for (const [digest, content] of contents) {
      if (known.has(digest)) continue;
      const made = zstd === true ? await this.#deps.liveUpdates.versions.deltaTo(digest, have) : undefined;
      if (made === undefined) sent.push({ digest, bytes: content.length });
      else sent.push({ digest, bytes: made.delta.length, isDelta: true, base: made.base });
      parts.push(made?.delta ?? content);
    }
    const header = JSON.stringify({ ...manifest, contents: sent } satisfies UpdateHeader);
    if (zstd !== true) return [Buffer.from(`${header}\n`), ...parts];
    const packed = zstdCompressSync(header, { pledgedSrcSize: Buffer.byteLength(header) });
    const line: PackedHeader = { headerBytes: packed.length };
    return [Buffer.from(`${JSON.stringify(line)}\n`), packed, ...parts];
  }
}

/** Resolves with the first line, and discards whatever follows it. Any host can connect, so nothing is buffered unless `isNode` is true. */
function readLine(socket: TLSSocket, isNode: () => boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    const onData = (chunk: Buffer): void => {
      if (text === "" && !isNode()) {
        reject(new Error("the client does not have the key of the node's current boot"));
        return;
      }
      text += chunk.toString("latin1");
      if (text.length <= maxRequestLength && !chunk.includes("\n")) return;
      socket.off("data", onData);
      if (text.length > maxRequestLength)
        reject(new Error(`the request is longer than ${maxRequestLength} characters`));
      else resolve(text.slice(0, text.indexOf("\n")));
    };
    const onEnd = (): void => reject(new Error("the connection ended before the request was complete"));
    socket.on("data", onData).once("error", reject).once("end", onEnd).once("close", onEnd);
  });
}
