import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import type { Ip } from "../lib/ipv6.ts";
import { type DeviceAddress, deviceTcpListener } from "./device-socket.ts";

export type ConnectionHandlers = {
  /** Serves a connection. It is closed when the promise settles. */
  serve: (socket: Socket, client: Ip) => Promise<void>;
  /** Called for a connection that is closed because it exceeds a limit. */
  onExcess: () => void;
};

/** Time that a client has to read the rest of its data after the handler has finished. */
const lingerMs = 10_000;

/** TCP listeners on the head's interface that share limits on their connections. */
export class TcpListeners {
  readonly #limits: { total: number; perClient: number };
  readonly #handlers: ConnectionHandlers;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #perClient = new Map<string, number>();

  constructor(limits: { total: number; perClient: number }, handlers: ConnectionHandlers) {
    this.#limits = limits;
    this.#handlers = handlers;
  }

  async listen(listener: DeviceAddress): Promise<void> {
    const descriptor = deviceTcpListener(listener);
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket));
    this.#servers.push(server);
    await once(server.listen(descriptor), "listening");
    // A failed accept(2), as for lack of descriptors, loses only that connection.
    server.on("error", () => this.#handlers.onExcess());
  }

  /** Closes the listeners and their connections. */
  async close(): Promise<void> {
    const closed = this.#servers.splice(0).map((server) => once(server.close(), "close"));
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }

  #accept(socket: Socket): void {
    socket.on("error", () => undefined);
    const client = socket.remoteAddress;
    const count = this.#perClient.get(client ?? "") ?? 0;
    if (client === undefined || this.#sockets.size >= this.#limits.total || count >= this.#limits.perClient) {
      if (client !== undefined) this.#handlers.onExcess();
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    this.#perClient.set(client, count + 1);
    socket.once("close", () => {
      this.#sockets.delete(socket);
      const left = (this.#perClient.get(client) ?? 1) - 1;
      if (left === 0) this.#perClient.delete(client);
      else this.#perClient.set(client, left);
    });
    this.#handlers.serve(socket, client as Ip).then(
      () => socket.setTimeout(lingerMs, () => socket.destroy()).destroySoon(),
      () => socket.destroy(),
    );
  }
}
