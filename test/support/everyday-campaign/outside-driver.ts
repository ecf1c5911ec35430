// This program is the site beyond the head's NAT. It sends a byte on each connection twice a second and at each request, and is the head's DNS forwarders.
// Its parent sends the IDs of connections to close, and gets the number of bytes that each open connection has echoed.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";

const [siteServer, publicServer, port] = process.argv.slice(2);
const connections = new Map<string, { socket: Socket; echoed: number }>();

const server = createServer((socket) => {
  socket.on("error", () => undefined);
  socket.once("data", (line) => {
    const [id, connection] = [String(line).trim(), { socket, echoed: 0 }];
    connections.set(id, connection);
    socket.on("data", (bytes) => (connection.echoed += bytes.length));
    socket.on("close", () => connections.delete(id));
    socket.write(".");
  });
});
await once(server.listen(Number(port), siteServer), "listening");
const sendBytes = (): void => connections.forEach(({ socket }) => socket.writable && socket.write("."));
setInterval(sendBytes, 500);

// The site's server resolves every name to its own address, but loses queries for `lost`. The public one knows no name.
for (const address of [siteServer, publicServer]) {
  const socket = createSocket("udp4", (query, client) => {
    const isSite = address === siteServer;
    if (isSite && query.includes("\u0004lost")) return;
    const header = [query[0], query[1], 0x81, isSite ? 0x80 : 0x83, 0, 1, 0, Number(isSite), 0, 0, 0, 0];
    const question = query.subarray(12, query.indexOf(0, 12) + 5);
    const record = isSite ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address.split(".").map(Number)] : [];
    socket.send(Buffer.from([...header, ...question, ...record]), client.port, client.address);
  });
  await once(socket.bind(53, address), "listening");
}

process.on("message", (ids: string[]) => {
  for (const id of ids) connections.get(id)?.socket.end();
  sendBytes();
  process.send(Object.fromEntries([...connections].map(([id, { echoed }]) => [id, echoed])));
});
process.on("disconnect", () => process.exit(0));
process.send({});
