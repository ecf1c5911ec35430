import { createServer, type ServerResponse } from "node:http";

// web-server-driver.ts NAME: a web server on port 8080 that responds with its name. It also runs on the lab's nodes.
// /hold responds only after /release, and /held counts those requests. /sick and /well set what /health returns.
// /headers returns the request's headers. /named accepts only the host shop.example.org:8443.
const name = process.argv[2] ?? "";
const held: ServerResponse[] = [];
let health = 200;

createServer((request, response) => {
  const path = request.url?.split("?")[0];
  if (path === "/hold") return void held.push(response);
  if (path === "/held") return void response.end(String(held.length));
  if (path === "/release") for (const each of held.splice(0)) each.end(name);
  if (path === "/sick" || path === "/well") health = path === "/sick" ? 503 : 200;
  if (path === "/health") response.statusCode = health;
  if (path === "/named" && request.headers.host !== "shop.example.org:8443") response.statusCode = 400;
  response.end(path === "/headers" ? JSON.stringify(request.headers) : name);
}).listen(8080);
