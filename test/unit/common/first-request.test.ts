/**
 * Node's HTTP client refuses a connected socket with unread bytes, even if they are only TLS session tickets. These clients pass it their
 * socket in the same event-loop iteration as `secureConnect`, which is before the server learns that the handshake is complete.
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { Agent, get } from "node:http";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { Worker } from "node:worker_threads";
import { useHeadTls } from "../../../common/head-tls.ts";
import { httpsTransport } from "../../../server/nodes/power/redfish/transport.ts";
import { certifyServer, makeAuthority } from "../../../server/nodes/trust/authority.ts";
import { scaled } from "../../support/general/time-limit.ts";

// The server needs its own thread, so that it keeps running while the client is busy.
const serverSource = `
  const { parentPort, workerData: { key, cert, hasTunnel } } = require("node:worker_threads");
  const secure = require("node:https").createServer({ key, cert }, (_, response) => response.end("42"));
  const tunnel = require("node:http").createServer().on("connect", (_, socket) => {
    socket.write("HTTP/1.1 200 OK\\r\\n\\r\\n");
    secure.emit("connection", socket);
  });
  const server = (hasTunnel ? tunnel : secure).listen(0, "127.0.0.1", () => parentPort.postMessage(server.address().port));`;

const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);

async function startServer(t: TestContext, hasTunnel: boolean) {
  const authority = makeAuthority();
  const { privateKey: key, publicKey } = generateKeyPairSync("ed25519", {
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
    publicKeyEncoding: { type: "spki", format: "pem" },
  });
  const workerData = { key, cert: certifyServer(publicKey, authority), hasTunnel };
  const worker = new Worker(serverSource, { eval: true, workerData });
  t.after(() => worker.terminate());
  const [port] = (await once(worker, "message")) as [number];
  return { port, authority: authority.certificate };
}

test("a request reaches a BMC although storing its certificate is slow", async (t) => {
  const { port } = await startServer(t, false);
  const known = { get: () => undefined, set: block };
  const send = httpsTransport({ bmc: { address: "127.0.0.1", port } }, known, scaled(60_000));
  assert.equal((await send({ method: "GET", path: "/" }, t.signal)).body, 42);
});

test("a request reaches the head although the node is busy after the handshake", async (t) => {
  const { port, authority } = await startServer(t, true);
  const url = `http://127.0.0.1:${port}`;
  const agent = useHeadTls(
    new Agent(),
    () => ({ url, authority }),
    (handshake) => void handshake.then(block),
  );
  const [response] = await once(get(url, { agent }), "response");
  assert.equal(await text(response), "42");
});
