import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { lostAfterMs } from "../../../../common/contract.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { BootEvent } from "../../../../server/state/model/boot-event.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { pass } from "../../../support/general/passing-time.ts";
import { openTftp } from "./tftp-scene.ts";

const mac = "52:54:00:00:00:01" as Mac;
const own = "boot/52-54-00-00-00-01";
const report = {
  uptimeSeconds: 5,
  load: { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 1, cpuBusy: 0 },
};
const credentialOf = (secret: string): object => ({
  credentialDigest: createHash("sha256").update(secret).digest("hex"),
});
const overlayIn = (script: string | undefined): string | undefined =>
  /boot\/\S+\/overlay/.exec(script ?? "")?.[0];

/** The rack accepts 127.0.0.1 for n1. Other loopback addresses simulate other hosts. */
async function openScene(t: TestContext) {
  const rack = await openTftp(t);
  const time = { now: Date.now() };
  rack.clock.nowMs = () => time.now;
  const events: BootEvent[] = [];
  rack.tracker.subscribe(({ event }) => events.push(event));
  const http = async (from: string, path: string) => {
    const outgoing = request(`${rack.base}/${path}`, { localAddress: from, agent: false });
    const [response] = (await once(outgoing.end(), "response")) as [IncomingMessage];
    return { status: response.statusCode, text: await text(response) };
  };
  const post = async (
    from: string,
    route: string,
    bearer: string,
    body: object,
  ): Promise<number | undefined> => (await rack.nodeRequest(`n1/${route}`, bearer, body, from)).status;
  const script = async (from = "127.0.0.1"): Promise<string> => (await http(from, `${own}/script.ipxe`)).text;
  const fetchToken = async (from = "127.0.0.1"): Promise<string> =>
    await rack.tokenFor((await http(from, overlayIn(await script(from)) ?? assert.fail("no overlay"))).text);
  const heartbeat = (from = "127.0.0.1"): Promise<number | undefined> =>
    post(from, "report", "secret", report);
  return {
    ...rack,
    events,
    http,
    post,
    script,
    fetchToken,
    heartbeat,
    bringUp: async (): Promise<void> => {
      assert.equal(await post("127.0.0.1", "credential", await fetchToken(), credentialOf("secret")), 204);
      assert.equal(await heartbeat(), 204);
    },
    offer: (client: "firmware" | "system", ip: string, to: Mac = mac): void =>
      rack.tracker.record({
        kind: "offered",
        mac: to,
        atMs: time.now,
        client,
        firmware: "bios",
        ip: ip as never,
      }),
    wait: (ms: number): void => pass(ms, time, rack.tracker),
    phase: (): string => rack.tracker.stateOf(rack.node).phase,
    refusals: () => events.filter((event) => event.kind === "refused"),
  };
}

test("no loader gets a boot script from another address, and the boot in progress continues", async (t) => {
  const scene = await openScene(t);
  const overlay = overlayIn(await scene.script()) ?? "";
  const paths = [`${own}/script.ipxe`, `${own}/script.grub`, "boot/52-54-00-00-00-77~n1/script.ipxe"];
  for (const path of paths)
    assert.match((await scene.http("127.0.0.9", path)).text, /127\.0\.0\.9 is not an address/);
  for (const path of [...paths, "pxelinux.cfg/01-52-54-00-00-00-01", `${own}/loader/pxelinux.cfg/default`]) {
    for (const from of ["10.0.1.99", "10.0.1.1", "fd77::99", "fd78::1:5254:0:1"]) {
      const script = await scene.tftp.open(path, from);
      assert.match(
        script ?? "",
        /is (?:not an address of this node|an address of the head)/,
        `${path} from ${from}`,
      );
      assert.equal(overlayIn(script), undefined);
    }
  }
  assert.equal((await scene.http("127.0.0.1", overlay)).status, 200);
});

test("a known URL or token is useless from another address", async (t) => {
  const scene = await openScene(t);
  const script = await scene.script();
  const files = script.match(/boot\/\S+\/(?:kernel|initrd|overlay)/g) ?? [];
  assert.equal(files.length, 3);
  for (const path of files) await assert.rejects(scene.tftp.open(path, "10.0.1.99"), /not an address/);
  for (const path of [...files, `${own}/debian-13/20260101-00000000/root.squashfs`])
    assert.equal((await scene.http("127.0.0.9", path)).status, 403, path);
  const token = await scene.fetchToken();
  const refusedSystems = () => scene.reportWatch.problemsOf(scene.node, "new", []).map(({ text }) => text);
  assert.equal(await scene.post("127.0.0.9", "credential", "guessed", credentialOf("other")), 403);
  assert.deepEqual(refusedSystems(), []);
  assert.equal(await scene.post("127.0.0.9", "phase", token, { phase: "failed" }), 403);
  assert.match(refusedSystems().join(), /^runs at 127\.0\.0\.9,/);
  assert.equal(await scene.post("127.0.0.9", "credential", token, credentialOf("other")), 403);
  assert.equal(await scene.post("127.0.0.1", "credential", token, credentialOf("secret")), 204);
  assert.equal(scene.phase(), "overlay");
});

test("a loader download by another host does not count as a boot of the node", async (t) => {
  const scene = await openScene(t);
  assert.equal((await scene.http("127.0.0.9", `${own}/loader/snponly.efi`)).status, 200);
  assert.equal(scene.phase(), "new");
});

test("while a node reports, DHCP requests and boot scripts in its name change nothing", async (t) => {
  const scene = await openScene(t);
  await scene.bringUp();
  const boot = scene.tracker.lastBootOf(scene.node);
  for (let round = 0; round < 10; round += 1) {
    scene.offer("firmware", "10.0.1.11");
    await scene.http("127.0.0.1", `${own}/loader/snponly.efi`);
    assert.match(await scene.script(), /still sending reports/);
    scene.wait(2000);
    assert.equal(await scene.heartbeat(), 204);
  }
  assert.deepEqual([scene.phase(), scene.tracker.lastBootOf(scene.node)], ["up", boot]);
  assert.deepEqual(
    scene.refusals().map(({ step }) => step),
    ["script", "offered"],
  );
});

test("a reset node boots once its reports have stopped, and its timeline starts with its DHCP request", async (t) => {
  const scene = await openScene(t);
  await scene.bringUp();
  scene.events.length = 0;
  scene.offer("firmware", "10.0.1.11");
  scene.wait(lostAfterMs);
  assert.ok(overlayIn(await scene.script()));
  assert.deepEqual(
    scene.events.map(({ kind }) => kind),
    ["offered", "script"],
  );
});

test("a node that announced its shutdown boots without delay", async (t) => {
  const scene = await openScene(t);
  await scene.bringUp();
  await scene.post("127.0.0.1", "phase", "secret", { phase: "stopping" });
  scene.offer("firmware", "10.0.1.11");
  await scene.bringUp();
  assert.deepEqual(scene.refusals(), []);
});

test("a boot that began during a short silence cannot replace the node once it reports again", async (t) => {
  const scene = await openScene(t);
  await scene.bringUp();
  scene.wait(lostAfterMs);
  const overlay = overlayIn(await scene.script()) ?? "";
  const token = await scene.tokenFor((await scene.http("127.0.0.1", overlay)).text);
  assert.equal(await scene.heartbeat(), 204);
  assert.equal((await scene.http("127.0.0.1", overlay)).status, 403);
  assert.equal(await scene.post("127.0.0.1", "phase", token, { phase: "stopping" }), 403);
  assert.equal(await scene.post("127.0.0.1", "credential", token, credentialOf("other")), 403);
  assert.equal(await scene.heartbeat(), 204);
});

test("after a restart the head protects a node that was up, and knows the addresses that it saw", async (t) => {
  const first = await openBootRack(t);
  const event = { mac, atMs: Date.now() };
  first.tracker.record({
    kind: "offered",
    ...event,
    client: "ipxe",
    firmware: "bios",
    ip: "10.0.1.120" as never,
  });
  first.tracker.record({ kind: "up", ...event });
  first.addresses.confirm(first.node, "10.0.1.121");
  await first.close();
  const second = await openBootRack(t, first.state);
  t.after(second.close);
  assert.equal(second.access.denyBoot(second.node, { address: "10.0.1.120" }), "running");
  assert.deepEqual(second.addresses.systemAddresses(), ["10.0.1.11", "10.0.1.121"]);
});

test("another DHCP server can give the loader and the initrd different addresses", async (t) => {
  const scene = await openScene(t);
  scene.offer("firmware", "127.0.0.20");
  const token = await scene.fetchToken("127.0.0.20");
  scene.offer("system", "127.0.0.21");
  assert.deepEqual(scene.addresses.systemAddresses(), ["10.0.1.11", "127.0.0.21"]);
  assert.equal(await scene.post("127.0.0.21", "credential", token, credentialOf("secret")), 204);
  assert.equal(scene.addresses.has(scene.node, "127.0.0.20"), false);
  await scene.heartbeat("127.0.0.21");

  const other = "52:54:00:00:00:99" as Mac;
  scene.offer("system", "127.0.0.99");
  scene.offer("system", "127.0.0.21", other);
  assert.deepEqual(
    scene.addresses.systemAddresses(),
    ["10.0.1.11", "127.0.0.21"],
    "forged requests change nothing",
  );
  scene.wait(lostAfterMs);
  scene.offer("system", "127.0.0.21", other);
  assert.deepEqual(scene.addresses.systemAddresses(), ["10.0.1.11"]);
});

test("a machine that is added while it waits boots from its pool address, and only as its own node", async (t) => {
  const scene = await openScene(t);
  scene.offer("firmware", "127.0.0.200", "52:54:00:00:00:02" as Mac);
  await scene.inventory.addNodes({ range: "n2", macs: ["52:54:00:00:00:02"], ip: "10.0.1.12" });
  assert.ok(overlayIn((await scene.http("127.0.0.200", "boot/52-54-00-00-00-02/script.ipxe")).text));
  assert.equal(overlayIn(await scene.script("127.0.0.200")), undefined);
  scene.offer("firmware", "127.0.0.201", "52:54:00:00:00:03" as Mac);
  assert.equal(
    overlayIn((await scene.http("127.0.0.201", "boot/52-54-00-00-00-03~n1/script.ipxe")).text),
    undefined,
  );
});

test("a running node keeps NFS access when its inventory address changes, until it boots again", async (t) => {
  const scene = await openScene(t);
  scene.addresses.confirm(scene.node, "10.0.1.11");
  await scene.inventory.setNodes({ range: "n1", ip: "10.0.1.12" });
  assert.deepEqual(scene.addresses.systemAddresses(), ["10.0.1.12", "10.0.1.11"]);
  await scene.fetchToken();
  assert.deepEqual(scene.addresses.systemAddresses(), ["10.0.1.12"]);
});

test("IPv6 addresses that derive from the node's MAC or were assigned to it are accepted", async (t) => {
  const scene = await openScene(t);
  scene.offer("firmware", "fd77::8001:1:2:3");
  for (const from of [
    "fd77::1:5254:0:1",
    "fd77::5054:ff:fe00:1",
    "fe80::5054:ff:fe00:101",
    "fd77::8001:1:2:3",
  ])
    assert.ok(overlayIn(await scene.tftp.open(`${own}/script.grub`, from)), from);
});

test("refusals are recorded with the client's address at a limited rate", async (t) => {
  const scene = await openScene(t);
  for (let count = 0; count < 50; count += 1) await scene.tftp.open(`${own}/script.ipxe`, "10.0.1.99");
  assert.deepEqual(
    scene.refusals().map(({ address }) => address),
    ["10.0.1.99"],
  );
  for (let host = 100; host < 250; host += 1) await scene.tftp.open(`${own}/script.ipxe`, `10.0.1.${host}`);
  assert.equal(scene.refusals().length, 20);
  scene.wait(60_000);
  await scene.tftp.open(`${own}/script.ipxe`, "10.0.1.99");
  assert.equal(scene.refusals().length, 21);
});
