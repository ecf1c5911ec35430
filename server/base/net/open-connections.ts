import type { Server, Socket } from "node:net";

/**
 * Returns a function that closes every connection that the server accepts from now on. A TLS server needs this, because
 * `closeAllConnections` misses connections that have not finished their handshake. Their clients would be served after the stop.
 */
export function trackConnections(server: Server): () => void {
  const sockets = new Set<Socket>();
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  return () => {
    for (const socket of sockets) socket.destroy();
  };
}
