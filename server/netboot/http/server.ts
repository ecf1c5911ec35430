import { once } from "node:events";
import { chmodSync, chownSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { connect } from "node:net";
import { dirname } from "node:path";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { foreignFilesForSocket } from "../../state/store/head-areas.ts";
import { refuseForeignFiles } from "../../base/os/ownership.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { type DeviceAddress, deviceTcpListener } from "../../base/net/device-socket.ts";

export type HttpServer = { start: () => Promise<void>; stop: () => Promise<void> };

/** The timeouts of a connection. */
export type ConnectionLimits = {
  /** The time to send the headers, from the connection or from the request's first byte. It also applies to a silent client. */
  headersMs: number;
  /** The time to send a whole request. */
  requestMs: number;
  /** The idle time between two requests. */
  keepAliveMs: number;
  /** The interval at which Node checks `headersMs` and `requestMs`. */
  checkIntervalMs: number;
};

export const defaultConnectionLimits: ConnectionLimits = {
  headersMs: 20_000,
  requestMs: 60_000,
  keepAliveMs: 10_000,
  checkIntervalMs: 2000,
};

/** The size limit for headers from the network. Loaders and agents send far less. */
const networkHeaderBytes = 16 * 1024;

/** The callers of the local socket are administrators, and a query can list the names of thousands of nodes. */
export const socketHeaderBytes = 4 * 2 ** 20;

/** The group that may use the local socket besides root. */
const socketGroup = "provision";

/**
 * Serves `app` on each interface and address. A socket bound to the nodes' interface does not receive the head's own
 * connections, which arrive on `lo`.
 */
export function createDeviceHttpServer(
  addresses: readonly DeviceAddress[],
  app: RequestListener,
  watch: (server: Server) => void,
): HttpServer {
  return combineServers(
    addresses.map((address) => () => {
      const server = createBoundedServer(app);
      watch(server);
      return listening(server, () => server.listen(deviceTcpListener(address)));
    }),
  );
}

/** Creates an HTTP server that enforces the timeouts in `limits` and answers malformed requests with a text error. */
export function createBoundedServer(
  app: RequestListener,
  limits = defaultConnectionLimits,
  tls?: { cert: Buffer; key: Buffer },
  maxHeaderSize = networkHeaderBytes,
): Server {
  const options = {
    headersTimeout: limits.headersMs,
    requestTimeout: limits.requestMs,
    keepAliveTimeout: limits.keepAliveMs,
    connectionsCheckingInterval: limits.checkIntervalMs,
    maxHeaderSize,
    noDelay: true,
  };
  const server: Server =
    tls === undefined
      ? createServer(options, app)
      : createTlsServer({ ...options, ...tls, handshakeTimeout: limits.headersMs }, app);
  server.on("clientError", (error: NodeJS.ErrnoException, socket: Duplex) => {
    const [status, text] = clientErrors[error.code ?? ""] ?? ["400 Bad Request", "malformed HTTP request"];
    // A write waits for the end of the TLS handshake, so it would keep the connection of a silent client open forever.
    const awaitsHandshake = socket instanceof TLSSocket && socket.getPeerFinished() === undefined;
    if (error.code === "ECONNRESET" || !socket.writable || awaitsHandshake) {
      socket.destroy();
      return;
    }
    const head = `HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-type: text/plain`;
    socket.end(`${head}\r\ncontent-length: ${text.length + 1}\r\n\r\n${text}\n`, () => socket.destroy());
  });
  return server;
}

const clientErrors: Readonly<Record<string, readonly [string, string]>> = {
  HPE_HEADER_OVERFLOW: ["431 Request Header Fields Too Large", "the request headers exceed 16 KiB"],
  ERR_HTTP_REQUEST_TIMEOUT: ["408 Request Timeout", "timed out waiting for the complete request"],
};

/** Serves on a local socket that only root, and the group `provision` where there is one, may open. */
export function createSocketHttpServer(path: string, app: RequestListener): HttpServer {
  const { start, stop } = combineServers([
    async () => {
      mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
      await removeDeadSocket(path);
      const mask = process.umask(0o177); // The socket is never open to other users, not even before chmod.
      try {
        const server = createBoundedServer(app, defaultConnectionLimits, undefined, socketHeaderBytes);
        await listening(server, () => server.listen(path));
        const group = groupId(socketGroup);
        if (group !== undefined) {
          chownSync(path, 0, group);
          chmodSync(path, 0o660);
        }
        return server;
      } finally {
        process.umask(mask);
      }
    },
  ]);
  return { start, stop };
}

function combineServers(openers: readonly (() => Promise<Server>)[]): HttpServer {
  const servers: Server[] = [];
  return {
    start: async () => {
      for (const open of openers) servers.push(await open());
    },
    stop: async () => {
      await Promise.all(servers.splice(0).map(close));
    },
  };
}

async function listening(server: Server, start: () => void): Promise<Server> {
  start();
  await once(server, "listening");
  return server;
}

async function close(server: Server): Promise<void> {
  const closed = once(server, "close");
  server.close();
  server.closeAllConnections();
  await closed;
}

/** Removes the socket that a killed head left behind. @throws AppError if another head is listening on it */
async function removeDeadSocket(path: string): Promise<void> {
  refuseForeignFiles(foreignFilesForSocket(path));
  const alive = await new Promise<boolean>((resolve) => {
    const probe = connect(path);
    probe.once("connect", () => {
      probe.destroy();
      resolve(true);
    });
    probe.once("error", () => resolve(false));
  });
  if (alive)
    throw new AppError("environment", `another head is already listening on ${path}`, {
      hint: "provision status",
    });
  try {
    rmSync(path, { force: true });
  } catch (error) {
    throw new AppError("environment", `cannot remove the stale socket ${path}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

function groupId(name: string): number | undefined {
  const row = readFileSync("/etc/group", "utf8")
    .split("\n")
    .find((line) => line.startsWith(`${name}:`));
  const id = Number(row?.split(":")[2]);
  return Number.isInteger(id) ? id : undefined;
}
