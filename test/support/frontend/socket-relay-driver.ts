import { connect, createServer } from "node:net";

// socket-relay-driver.ts PATH HOST PORT: connects each client of a Unix socket to a TCP port. A test reaches a network namespace through it.
const [path = "", host = "", port = ""] = process.argv.slice(2);
createServer((client) => {
  const server = connect({ host, port: Number(port), noDelay: true });
  client.on("error", () => server.destroy()).pipe(server);
  server.on("error", () => client.destroy()).pipe(client);
}).listen(path, () => process.stdout.write("ready\n"));
