import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { tunnelTarget } from "../../../../common/head-tls.ts";
import { RequestPacer } from "../../../../server/netboot/http/request-pacer.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const limit = 40;
const loader = "GET /boot/52-54-00-00-00-01/loader/snponly.efi";
const report = "GET /node/unknown";
const tunnel = `CONNECT ${tunnelTarget}`;
const nat = "127.0.0.1";

async function headFor(t: TestContext) {
  const rack = await openBootRack(t, temporaryDirectory(t), { limits: { connections: limit } });
  t.after(rack.close);
  const port = Number(new URL(rack.base).port);
  const open = async (localAddress: string): Promise<Socket> => {
    const socket = connect({ port, host: "127.0.0.1", localAddress }).on("error", () => undefined);
    t.after(() => socket.destroy());
    await once(socket, "connect");
    return socket.resume();
  };
  /** Returns the status of a request on a new connection, which stays open. */
  const status = async (address: string, request: string): Promise<number> => {
    const socket = await open(address);
    socket.write(`${request} HTTP/1.1\r\nhost: head\r\n\r\n`);
    const [response] = await once(socket, "data");
    return Number(String(response).split(" ")[1]);
  };
  const fill = async (addressOf: (at: number) => string, request: string): Promise<void> => {
    for (let at = 0; at < limit; at += 1) assert.notEqual(await status(addressOf(at), request), 503);
  };
  return { ...rack, open, status, fill };
}

test("one address may have all connections, but only until others need some", async (t) => {
  const { fill, status } = await headFor(t);
  await fill(() => "127.0.1.1", loader);
  assert.equal(await status("127.0.1.1", loader), 503);
  assert.equal(await status("127.0.1.2", loader), 200);
  assert.equal(await status("127.0.1.3", report), 404);
  assert.equal(await status(nat, loader), 200);
});

test("silent connections of one address do not lock others out, even past the last one that gets a response", async (t) => {
  const { open, status, counters } = await headFor(t);
  for (let count = 0; count < limit + 1030; count += 1) await open("127.0.1.1");
  assert.equal(await status("127.0.1.2", loader), 200);
  assert.ok((counters()["connections"] ?? Infinity) <= limit + 1024);
});

test("a boot takes the connection of an agent, and an agent takes none", async (t) => {
  const { fill, status } = await headFor(t);
  await fill((at) => `127.0.1.${at + 1}`, report);
  assert.equal(await status("127.0.2.1", report), 503);
  assert.equal(await status(nat, tunnel), 503);
  assert.equal(await status("127.0.2.2", loader), 200);
  assert.equal(await status(nat, loader), 200);
  assert.equal(await status(nat, tunnel), 200, "the initrd of the machine behind the gateway");
});

test("an initrd takes the connection of an agent", async (t) => {
  const { fill, status, directory } = await headFor(t);
  const [node] = directory.nodes();
  directory.apply([{ ...(node ?? assert.fail()), ip: "127.0.2.1" as never }]);
  await fill((at) => `127.0.1.${at + 1}`, report);
  assert.equal(await status("127.0.2.1", tunnel), 200);
});

test("a NAT gateway keeps all its boots, but not the connections of its agents", async (t) => {
  const booting = await headFor(t);
  await booting.fill(() => nat, loader);
  assert.equal(await booting.status("127.0.1.1", report), 503);
  const running = await headFor(t);
  await running.fill(() => nat, report);
  assert.equal(await running.status("127.0.1.1", report), 404);
});

test("a burst of requests is spread over iterations of the event loop, in order and without those of closed connections", async () => {
  const pacer = new RequestPacer();
  const sockets = Array.from({ length: 100 }, () => ({ destroyed: false }));
  const handled: number[] = [];
  for (const [at, socket] of sockets.entries()) pacer.add(socket as Socket, () => handled.push(at));
  Object.assign(sockets[50] ?? {}, { destroyed: true });
  for (const count of [32, 64, 96, 99]) {
    assert.equal(handled.length, count);
    await setImmediate();
  }
  assert.deepEqual(handled, [...sockets.keys()].toSpliced(50, 1));
});
