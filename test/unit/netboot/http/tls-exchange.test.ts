import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { dirname } from "node:path";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { createSecureContext, TLSSocket } from "node:tls";
import { connectHead } from "../../../../agent/session/head-client.ts";
import { lostAfterMs } from "../../../../common/contract.ts";
import { tunnelTarget } from "../../../../common/head-tls.ts";
import type { NextBoot } from "../../../../common/next-boot.ts";
import { serveTunnels } from "../../../../server/admin/node-api/tls-tunnel.ts";
import { changedRules } from "../../../../server/state/model/job-rules.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { settableClock } from "../../../support/general/settable-clock.ts";
import { timeLimit } from "../../../support/general/time-limit.ts";

const report = {
  uptimeSeconds: 5,
  load: { average: [0, 0, 0], runnable: 1, memoryAvailableBytes: 1, cpuBusy: 0 },
};
const textAt = async (url: string): Promise<string> => (await fetch(url)).text();

/** Starts a head whose image has TLS, and returns what the node n1 can do with it. */
async function openHead(t: TestContext, state?: string) {
  const rack = await openBootRack(t, state);
  t.after(rack.close);
  rack.images.set("debian-13", { ...rack.image, initrdFeatures: ["tls"] });
  const url = `${rack.base}/node/n1`;
  const secure = connectHead(url, () => rack.registry.authorityCertificate());
  const plain = connectHead(url);
  for (const client of [secure, plain]) t.after(client.close);
  const script = (): Promise<string> => textAt(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`);
  /** Does what the loader does, and returns the boot ID. */
  const load = async (): Promise<string> =>
    (await textAt(/http\S+\/overlay/.exec(await script())?.[0] ?? "")).replace("boot=", "");
  const boot = async (credential: string): Promise<string> => {
    const bootId = await load();
    const token = (await secure.post("/overlay", bootId, {})).body.replace("token=", "");
    await secure.post("/credential", token, { credentialDigest: hash("sha256", credential) });
    assert.equal((await secure.post("/report", credential, report)).status, 204);
    return bootId;
  };
  const orderFastReboot = async (credential: string): Promise<NextBoot> => {
    const change = { kind: "reboot", now: false, fast: true } as const;
    await rack.jobRules.change([rack.node.id], (rules) =>
      changedRules(rules, change, { atMs: 1, by: "anna" }),
    );
    return JSON.parse(
      (await secure.post("/next-boot", credential, { architecture: "amd64" })).body,
    ) as NextBoot;
  };
  return { ...rack, secure, plain, script, load, boot, orderFastReboot };
}

test("a boot ID gets the private part only over TLS, and only until the boot token is used", async (t) => {
  const { secure, plain, load, boot } = await openHead(t);
  const superseded = await load();
  assert.match(superseded, /^[0-9a-f]{40}$/);
  assert.equal((await plain.post("/overlay", superseded, {})).status, 403);
  const used = await boot("mine");
  for (const bearer of [superseded, used, "mine", "0".repeat(40)])
    assert.equal((await secure.post("/overlay", bearer, {})).status, 403, bearer);
});

test("a boot ID permits the initrd's phase reports and nothing else", async (t) => {
  const { secure, plain, load, tracker, node } = await openHead(t);
  const bootId = await load();
  assert.equal((await plain.post("/phase", bootId, { phase: "starting" })).status, 403);
  assert.equal((await secure.post("/phase", bootId, { phase: "starting" })).status, 204);
  const refused = {
    "/phase": { phase: "up" },
    "/overlay": { report: { phase: "up" } },
    "/credential": { credentialDigest: "0".repeat(64) },
    "/report": report,
    "/wipe": { id: "1", nonce: "n".repeat(16) },
  };
  for (const [path, body] of Object.entries(refused))
    assert.equal((await secure.post(path, bootId, body)).status, 403, path);
  assert.equal((await secure.get("/members", bootId)).status, 403);
  assert.equal(tracker.stateOf(node).phase, "starting");
});

test("a node that has used TLS gets nothing in plain text, also from a restarted head", async (t) => {
  settableClock(t);
  const first = await openHead(t);
  await first.boot("mine");
  assert.equal((await first.plain.get("/members", "mine")).status, 403);
  assert.equal((await first.secure.get("/members", "mine")).status, 200);
  await first.secure.post("/phase", "mine", { phase: "stopping" });
  const overlay = new URL(/http\S+\/overlay/.exec(await first.script())?.[0] ?? "").pathname;
  await first.close();

  // This head does not know which image version the script has named.
  const second = await openHead(t, first.state);
  second.images.set("debian-13", second.image);
  const response = await fetch(second.base + overlay);
  assert.deepEqual([response.status, await response.text()], [403, "this node must use TLS\n"]);
  assert.match(await second.script(), /this node must use TLS, but its image was built without it/);
});

test("after kexec, the private part waits until the previous system has been silent", async (t) => {
  settableClock(t);
  const head = await openHead(t);
  await head.boot("old");
  t.mock.timers.tick(1000);
  const next = await head.orderFastReboot("old");
  assert.ok(next.kind === "kexec");
  const [, bootId = ""] = /^boot=(\w+)$/.exec(await textAt(next.sources[0]?.overlay ?? "")) ?? [];
  assert.equal((await head.secure.post("/overlay", bootId, {})).status, 503);
  t.mock.timers.tick(lostAfterMs);
  assert.match((await head.secure.post("/overlay", bootId, {})).body, /^token=/);
});

test("a node that has used TLS does not load an image without it by kexec", async (t) => {
  const head = await openHead(t);
  await head.boot("old");
  head.images.set("debian-13", head.image);
  assert.deepEqual(await head.orderFastReboot("old"), { kind: "firmware" });
  assert.match(head.jobRules.fallbackOf(head.node.id) ?? "", /built without TLS/);
});

test("the head is no proxy, and sends no boot files over TLS", async (t) => {
  const head = await openHead(t);
  const socket = connect(Number(new URL(head.base).port), "127.0.0.1");
  socket.write("CONNECT other.invalid:443 HTTP/1.1\r\nHost: other.invalid\r\n\r\n");
  assert.match(await text(socket), /^HTTP\/1.1 404 /);
  const kernel = /http\S+\/kernel/.exec(await head.script())?.[0] ?? "";
  const client = connectHead(dirname(kernel), () => head.registry.authorityCertificate());
  t.after(client.close);
  assert.equal((await client.get("/kernel", "none")).status, 404);
});

test("a client that never finishes the TLS handshake is disconnected", timeLimit(30), async (t) => {
  const rack = await openBootRack(t, undefined, { connections: { headersMs: 200, checkIntervalMs: 50 } });
  t.after(rack.close);
  const socket = connect(Number(new URL(rack.base).port), "127.0.0.1");
  t.after(() => socket.destroy());
  socket.write(`CONNECT ${tunnelTarget} HTTP/1.0\r\n\r\n`);
  assert.equal(await text(socket), "HTTP/1.1 200 OK\r\n\r\n");
});

test("an agent sends nothing to a server that has only a member's certificate", async (t) => {
  const { registry } = await openHead(t);
  let requests = 0;
  const server = createServer((_request, response) => response.end(String((requests += 1))));
  const secureContext = createSecureContext(registry.headIdentity());
  serveTunnels(
    server,
    (socket) => new TLSSocket(socket, { isServer: true, secureContext }),
    () => false,
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/node/1`;
  const client = connectHead(url, () => registry.authorityCertificate());
  await assert.rejects(client.get("/members", "secret"), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
  assert.equal(requests, 0);
});
