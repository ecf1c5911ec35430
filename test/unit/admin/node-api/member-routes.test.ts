import assert from "node:assert/strict";
import { createHash, generateKeyPairSync, X509Certificate } from "node:crypto";
import { test, type TestContext } from "node:test";
import type { CertificateResponse, Membership } from "../../../../common/membership.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";

type Rack = Awaited<ReturnType<typeof openBootRack>>;

async function rackFor(t: TestContext, state?: string): Promise<Rack> {
  const rack = await openBootRack(t, state);
  t.after(rack.close);
  return rack;
}

function ask(rack: Rack, path: string, bearer: string, body?: object): Promise<Response> {
  return rack.nodeRequest(`n1/${path}`, bearer, body);
}

/** Boots n1 as far as its agent, whose credential is this. */
async function boot(rack: Rack, credential: string): Promise<string> {
  const token = await rack.bootToken();
  const credentialDigest = createHash("sha256").update(credential).digest("hex");
  assert.equal((await ask(rack, "credential", token, { credentialDigest })).status, 204);
  return token;
}

const freshKey = (): string =>
  generateKeyPairSync("ec", { namedCurve: "prime256v1" }).publicKey.export({ type: "spki", format: "pem" });

const report = {
  uptimeSeconds: 5,
  load: { average: [0, 0, 0], runnable: 1, memoryAvailableBytes: 1, cpuBusy: 0 },
};

async function versionTold(rack: Rack, credential: string): Promise<string | null> {
  const answer = await ask(rack, "report", credential, report);
  assert.equal(answer.status, 204);
  return answer.headers.get("provision-members");
}

test("a node gets one certificate for its credential, and the list of members; every report is told its version", async (t) => {
  const rack = await rackFor(t);
  await boot(rack, "mine");
  const publicKey = freshKey();
  const answer = await ask(rack, "certificate", "mine", { publicKey });
  assert.equal(answer.status, 200);
  const { certificate, authority } = (await answer.json()) as CertificateResponse;
  assert.ok(new X509Certificate(certificate).verify(new X509Certificate(authority).publicKey));
  const list = (await (await ask(rack, "members", "mine")).json()) as Membership;
  assert.deepEqual(
    list.members.map(({ id, name, address, role }) => ({ id, name, address, role })),
    [
      { id: 0, name: "head", address: "10.0.1.1", role: "head" },
      { id: rack.node.id, name: "n1", address: "10.0.1.11", role: "node" },
    ],
  );
  const boots = /:(\d+):n1$/.exec(new X509Certificate(certificate).subjectAltName ?? "")?.[1];
  assert.equal(String(list.members[1]?.boot), boots);
  assert.equal(await versionTold(rack, "mine"), list.version);
  await rack.inventory.addNodes({ range: "n2", macs: ["52:54:00:00:00:02"], ip: "10.0.1.12" });
  const later = await versionTold(rack, "mine");
  assert.notEqual(later, list.version);
  assert.equal(later, ((await (await ask(rack, "members", "mine")).json()) as Membership).version);
});

test("nobody else gets either: no credential, a boot token, an old credential, another key for one that has one", async (t) => {
  const rack = await rackFor(t);
  const token = await boot(rack, "mine");
  const publicKey = freshKey();
  assert.equal((await ask(rack, "certificate", "mine", { publicKey: "no key" })).status, 403);
  assert.equal((await ask(rack, "certificate", "mine", { publicKey, boot: 0 })).status, 400);
  assert.equal((await ask(rack, "certificate", "mine", { publicKey })).status, 200);
  for (const stranger of ["nobody", token]) {
    assert.equal((await ask(rack, "certificate", stranger, { publicKey })).status, 403);
    assert.equal((await ask(rack, "members", stranger)).status, 403);
  }
  assert.equal((await ask(rack, "certificate", "mine", { publicKey: freshKey() })).status, 403);
  assert.equal((await ask(rack, "certificate", "mine", { publicKey })).status, 200);
  await boot(rack, "later");
  assert.equal((await ask(rack, "members", "mine")).status, 403);
  assert.equal((await ask(rack, "certificate", "later", { publicKey: freshKey() })).status, 200);
});

test("authority, keys and what was certified outlive the head", async (t) => {
  const rack = await rackFor(t);
  await boot(rack, "mine");
  const publicKey = freshKey();
  const first = (await (await ask(rack, "certificate", "mine", { publicKey })).json()) as CertificateResponse;
  const list = (await (await ask(rack, "members", "mine")).json()) as Membership;
  await rack.close();
  const restarted = await rackFor(t, rack.state);
  const again = await ask(restarted, "certificate", "mine", { publicKey });
  assert.equal(((await again.json()) as CertificateResponse).authority, first.authority);
  assert.equal((await ask(restarted, "certificate", "mine", { publicKey: freshKey() })).status, 403);
  assert.deepEqual(await (await ask(restarted, "members", "mine")).json(), list);
});

test("an order to reboot is for the boot that runs: the next one never hears of it", async (t) => {
  const rack = await rackFor(t);
  const told = async (credential: string) =>
    (await ask(rack, "report", credential, report)).headers.get("Provision-Reboot");
  const token = await boot(rack, "first");
  await rack.jobRules.change([rack.node.id], () => ({
    rebooting: { atMs: 1, by: "anna", evicts: true },
  }));
  // An exchange that is repeated, and one by a stranger, are no boots.
  const credentialDigest = createHash("sha256").update("first").digest("hex");
  assert.equal((await ask(rack, "credential", token, { credentialDigest })).status, 204);
  assert.equal((await ask(rack, "credential", "guess", { credentialDigest })).status, 403);
  assert.deepEqual(await told("first"), "now");
  await ask(rack, "phase", "first", { phase: "stopping" });
  await boot(rack, "second");
  assert.deepEqual(await told("second"), null);
  assert.equal(rack.jobRules.revision(), 0, "the list of members is as it was");
});

test("an order to reboot stays if the running system only logs in again, as after a restore", async (t) => {
  const rack = await rackFor(t);
  await boot(rack, "earlier");
  assert.equal((await ask(rack, "phase", "earlier", { phase: "up", uptimeSeconds: 5 })).status, 204);
  const token = rack.credentials.tokenOf(rack.node, rack.credentials.beginBoot(rack.node, Date.now()));
  await rack.jobRules.change([rack.node.id], () => ({ rebooting: { atMs: 1, by: "anna", evicts: true } }));
  const credentialDigest = createHash("sha256").update("later").digest("hex");
  assert.equal((await ask(rack, "credential", token, { credentialDigest })).status, 204);
  assert.equal((await ask(rack, "report", "later", report)).headers.get("Provision-Reboot"), "now");
});

test("a node that is waiting to come up receives a reboot request", async (t) => {
  const rack = await rackFor(t);
  const header = async (): Promise<string | null> =>
    (
      await ask(rack, "phase", "first", { phase: "waiting", message: "the required mount /home" })
    ).headers.get("Provision-Reboot");
  await boot(rack, "first");
  assert.equal(await header(), null);
  await rack.jobRules.change([rack.node.id], () => ({ rebooting: { atMs: 1, by: "anna", evicts: false } }));
  assert.equal(await header(), "now");
});

test("a waiting node learns the version of its files, but not that of the member list", async (t) => {
  const rack = await rackFor(t);
  await boot(rack, "first");
  const updates = { version: "1", boot: {} };
  const { headers } = await ask(rack, "phase", "first", { phase: "waiting", updates });
  assert.deepEqual([headers.get("Provision-Updates"), headers.get("Provision-Members")], ["after 1", null]);
});
