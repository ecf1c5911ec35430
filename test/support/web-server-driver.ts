import { createServer, type ServerResponse } from "node:http";

// web-server-driver.ts NAME: a web server on port 8080 that responds with its name. It also runs on the lab's nodes.
// /hold responds only after /release, and /held counts those requests. /sick and /well set what /health returns.
// /headers returns the request's headers. /host returns the Host header of the last request for /health.
const name = process.argv[2] ?? "";
const held: ServerResponse[] = [];
let health = 200;
let checkHost: string | undefined;

createServer((request, response) => {
  const path = request.url?.split("?")[0];
  if (path === "/hold") return void held.push(response);
  if (path === "/held") return void response.end(String(held.length));
  if (path === "/host") return void response.end(checkHost);
  if (path === "/release") for (const each of held.splice(0)) each.end(name);
  if (path === "/sick" || path === "/well") health = path === "/sick" ? 503 : 200;
  if (path === "/health") response.statusCode = health;
  if (path === "/health") checkHost = request.headers.host;
  response.end(path === "/headers" ? JSON.stringify(request.headers) : name);
}).listen(8080);
