import { createHash } from "node:crypto";
import { createServer, type ServerResponse } from "node:http";

// web-server-driver.ts NAME: a web server on port 8080 that responds with its name. It also runs on the lab's nodes.
// /hold responds only after /release, and /held counts those requests. /sick and /well set what /health returns.
// /headers returns the request's headers. /host returns the Host header of the last request for /health.
// /page takes 200 ms, unless /fail?STATUS or /fail?reset has made it fail at once; /fail ends that. /broken always returns 500.
// /events sends one event, and holds the stream like /hold. A WebSocket has the name in its `Node` header, and echoes raw bytes.
const name = process.argv[2] ?? "";
const held: ServerResponse[] = [];
let health = 200;
let checkHost: string | undefined;
let failure: string | undefined;

const server = createServer((request, response) => {
  const [path, query] = request.url?.split("?") ?? [];
  if (path === "/fail") failure = query;
  if (path === "/page" && failure === undefined) return void setTimeout(() => response.end(name), 200);
  if (path === "/page" && failure === "reset") return void request.socket.resetAndDestroy();
  if (path === "/page") response.statusCode = Number(failure);
  if (path === "/broken") response.statusCode = 500;
  if (path === "/events") response.setHeader("Content-Type", "text/event-stream").write(`data: ${name}\n\n`);
  if (path === "/hold" || path === "/events") return void held.push(response);
  if (path === "/held") return void response.end(String(held.length));
  if (path === "/host") return void response.end(checkHost);
  if (path === "/release") for (const each of held.splice(0)) each.end(name);
  if (path === "/sick" || path === "/well") health = path === "/sick" ? 503 : 200;
  if (path === "/health") response.statusCode = health;
  if (path === "/health") checkHost = request.headers.host;
  response.end(path === "/headers" ? JSON.stringify(request.headers) : name);
});

server.on("upgrade", ({ headers }, socket) => {
  // RFC 6455, section 1.3, defines this constant.
  const accept = createHash("sha1")
    .update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
    .digest("base64");
  socket.write(
    `HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\nNode: ${name}\r\n\r\n`,
  );
  socket.on("error", () => socket.destroy()).pipe(socket);
});
server.listen(8080);
