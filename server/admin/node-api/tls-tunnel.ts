import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { tunnelTarget } from "../../../common/head-tls.ts";
import type { AcceptTls } from "../../nodes/trust/head-tls.ts";

/**
 * Lets nodes switch a connection to TLS with CONNECT (common/head-tls.ts). The server then treats the TLS socket as a new connection, so
 * its time limits also cover the handshake.
 */
export function serveTunnels(
  server: Server,
  accept: AcceptTls,
  isExcess: (request: IncomingMessage) => boolean,
): void {
  server.on("connect", (request: IncomingMessage, socket: Socket) => {
    socket.on("error", () => undefined);
    // A tunnel inside a tunnel would escape the limit on connections.
    const isValid = request.url === tunnelTarget && !("encrypted" in socket);
    if (isValid && !isExcess(request)) {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      server.emit("connection", accept(socket));
      return;
    }
    const status = isValid ? "503 Service Unavailable" : "404 Not Found";
    socket.end(`HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`, () =>
      socket.destroy(),
    );
  });
}
