import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import type { Hardware, NodeReport, StorageReport } from "../../../../common/contract.ts";
import type { Route } from "../../../../server/admin/api/route.ts";
import { routes } from "../../../../server/admin/api/routes.ts";
import type { HeadClient } from "../../../../server/cli/client.ts";
import type { Core } from "../../../../server/wiring/core.ts";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { BootEvent } from "../../../../server/state/model/boot-event.ts";
import { parseRelayPort, type Uuid } from "../../../../server/state/model/machine-identity.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { programBytes } from "../../nodes/boot-once/scene.ts";
import { claimDigest } from "../../../../common/claim-digest.ts";
import { jobReport } from "../../../support/jobs/job-report.ts";
import { serveApi } from "./api-fixture.ts";

const versions = ["20260101-aaaaaaaa", "20260102-bbbbbbbb", "20260103-cccccccc", "20260104-dddddddd"];
const mac = "52:54:00:00:00:01" as Mac;
const unknownMac = "52:54:00:00:00:99" as Mac;
const ip = "10.9.0.11" as Ipv4;
const relayPort = parseRelayPort("switch1/port1") ?? assert.fail();

const hardware: Hardware = {
  cpu: { model: "Pentium III", sockets: 1, cores: 1, threads: 1, mhz: 650 },
  memoryBytes: 2 ** 29,
  nics: [{ name: "eth0", mac, driver: "tulip", port: 0, linkUp: true, speedMbps: 100 }],
  disks: [{ name: "sda", bytes: 18e9, serial: "A1", rotational: true }],
  kernel: "6.12.1",
  firmware: "bios",
};

const storage: StorageReport = {
  arrays: [
    { name: "data", level: 5, state: "degraded", devices: 3, working: 2, bytes: 36e9, created: false },
  ],
  filesystems: [{ target: "/data", on: "data", type: "ext4", mounted: true }],
  refusals: [],
  disks: [{ name: "sda", bytes: 18e9, serial: "A1", content: "ext4" }],
  done: [],
};

const report: NodeReport = {
  uptimeSeconds: 20,
  load: { average: [1, 1, 1], runnable: 1, memoryAvailableBytes: 2 ** 28, cpuBusy: 0.5 },
  hardware,
  bonds: [
    {
      name: "bond0",
      mode: "active-backup",
      up: true,
      failovers: 1,
      ports: [{ name: "eth0", up: false, failures: 1 }],
    },
  ],
  missingPorts: ["eth1"],
  problems: [{ kind: "mount", subject: "/shared", message: "not mounted" }],
  jobs: { guests: 2, drained: false },
};

/** Records a boot of n1 and a visit of an unknown machine, so that the optional fields of responses are present. */
async function recordActivity({ directory, tracker, storage: watch, ...core }: Core): Promise<void> {
  const node = directory.byName("n1");
  assert.ok(node);
  const atMs = Date.now();
  const subject = { mac, atMs };
  const transfer = { ...subject, file: "file", bytes: 1, durationMs: 1, via: "http" } as const;
  const offer = {
    kind: "offered",
    atMs,
    client: "firmware",
    firmware: "bios",
    vendorClass: "PXEClient",
  } as const;
  const events: BootEvent[] = [
    {
      ...offer,
      mac: unknownMac,
      ip: "10.9.0.200" as Ipv4,
      uuid: "12345678-0000-0000-0000-000000000001" as Uuid,
    },
    { ...offer, mac, ip, bootFile: "undionly.kpxe" },
    { kind: "loader", ...transfer },
    { kind: "waiting", ...subject, before: 1 },
    { kind: "script", ...subject, bytes: 1, known: true },
    { kind: "refused", ...subject, step: "kernel", message: "no such file" },
    ...(["kernel", "initrd", "overlay", "image"] as const).map((kind) => ({ kind, ...transfer })),
    ...(["starting", "root", "up"] as const).map((kind) => ({ kind, ...subject, uptimeSeconds: 5 })),
  ];
  for (const event of events) tracker.record(event);
  tracker.heartbeat(node, report);
  watch.heard(node, storage);
  await tracker.flush();
  core.setRunning({
    hasStarted: () => true,
    problems: () => [],
    startedAtMs: atMs,
    components: () => [{ name: "dhcp", state: "running", detail: "10.9.0.1:67", counters: { offers: 2 } }],
    leaseHolder: () => undefined,
    leases: () => [
      {
        ip,
        mac,
        client: `mac:${mac}`,
        knownBy: "port",
        state: "bound",
        startedAtMs: atMs,
        expiresAtMs: atMs + 1,
      },
    ],
    bootProblems: () => [],
  });
}

test("the real responses of the routes for the inventory, images, jobs and boots match their schemas", async (t) => {
  const { core, client } = await serveApi(t);
  const check = (key: keyof typeof routes, response: unknown): void => {
    const { error } = routes[key].response.safeParse(response);
    assert.deepEqual(error?.issues ?? [], [], key);
  };
  const call: HeadClient["call"] = async (key, ...request) => {
    const response = await client.call(key, ...request);
    check(key, response);
    return response;
  };

  writeImageVersions(core.config.imageStore, versions);
  for (const version of versions.slice(0, 2))
    await call("POST /api/v1/images/promote", { reference: `debian-13@${version}` });
  await call("DELETE /api/v1/images/:reference", { reference: `debian-13@${versions[3]}` });

  const files = { "/etc/key": { secret: true, content: "x" } };
  await call("POST /api/v1/groups", {
    name: "rack",
    loader: "grub",
    options: [{ code: 42, hex: "0a090008" }],
    settings: { files },
  });
  await call("POST /api/v1/nodes", {
    range: "n[1-2]",
    macs: [{ start: mac }],
    ip: { start: ip },
    groups: ["rack"],
  });
  await call("PATCH /api/v1/nodes", { range: "n1", relayPort: [relayPort], settings: { root: "nfs" } });

  const stream = (await client.follow("GET /api/v1/events/stream", { range: "n1" }))[Symbol.asyncIterator]();
  await recordActivity(core);
  check("GET /api/v1/events/stream", (await stream.next()).value);

  await call("POST /api/v1/job-rules", { range: "n1", change: { kind: "drain", now: false } });
  await call("POST /api/v1/accept-hardware", { range: "n1" });
  const machineId = "ab".repeat(16);
  const owner = { machineId, marker: claimDigest(core.credentials.storageMark(machineId)) };
  core.storage.heard(core.directory.byName("n1"), { ...storage, disks: [{ ...storage.disks[0], owner }] });
  await call("POST /api/v1/nodes/:name/adopt-disks", { name: "n1", dryRun: true });
  await call("POST /api/v1/nodes/:name/wipe-disks", { name: "n1", disks: ["sda"] });
  // Once n1 has a TPM, it cannot boot these images, which lack TLS.
  await call("POST /api/v1/rollouts", { range: "n1", batch: 1, fast: true });
  await core.useCases.rollouts.advance();
  await call("POST /api/v1/identities", { range: "n1", fingerprint: `ecc:${"5a".repeat(32)}` });
  assert.equal((await call("GET /api/v1/identities")).tpm.names, "n1");
  const [node] = (await call("GET /api/v1/nodes")).items;
  assert.ok(node?.hardware && node.load && node.bonds && node.storage && node.toBeWiped && node.jobs.drained);
  assert.ok((await call("GET /api/v1/brief-nodes", { range: "n1" })).items[0]?.linkTroubles);
  assert.deepEqual((await call("GET /api/v1/node-names", { range: "n1*" })).items[0], { name: "n1" });
  assert.equal((await call("GET /api/v1/origins")).items.length, 2);
  assert.ok((await call("GET /api/v1/groups")).items.some(({ settings }) => settings !== undefined));
  assert.equal((await call("GET /api/v1/job-rules")).items[0]?.drained?.by, "anna");
  await core.jobRecords.answerHead("", { jobs: [jobReport()] });
  assert.equal((await call("GET /api/v1/jobs", { range: "n1", ended: true })).items[0]?.status, 3);
  assert.equal((await call("GET /api/v1/leases")).items[0]?.node, "n1");
  assert.equal((await call("GET /api/v1/discovered")).items[0]?.mac, unknownMac);
  assert.equal((await call("GET /api/v1/images")).items.length, 3);
  assert.ok(new Set((await call("GET /api/v1/events")).items.map(({ kind }) => kind)).size >= 12);
  assert.equal((await call("GET /api/v1/status")).leases, 1);
  for (const subject of ["n1", "n2", unknownMac]) await call("GET /api/v1/why/:subject", { subject });
  await call("GET /api/v1/nodes/:name/render", { name: "n1" });
  await call("GET /api/v1/check");
  await call("POST /api/v1/snapshots");
  await call("POST /api/v1/backups/temporary");

  await call("GET /api/v1/cluster/files");
  const { text } = await call("GET /api/v1/cluster", { secrets: true });
  const edited = { text: text.replace("grub", "shim"), file: "cluster.yaml" };
  assert.equal((await call("POST /api/v1/cluster/plan", edited)).groups.length, 1);
  await call("POST /api/v1/cluster/apply", edited);
  const [, previous] = (await call("GET /api/v1/history")).items;
  assert.ok(previous);
  await call("POST /api/v1/cluster/rollback", { to: previous.number });

  await call("POST /api/v1/groups", { name: "spare", settings: { root: "ram" } });
  await call("PATCH /api/v1/groups/:name", { name: "spare", settings: null });
  await call("POST /api/v1/nodes", { range: "n[3,5]", groups: ["spare"] });
  await call("PATCH /api/v1/nodes/:name", { name: "n3", rename: "n4", macs: [[unknownMac]] });
  await call("PATCH /api/v1/nodes", { range: "@spare", loader: "grub" });
  await call("DELETE /api/v1/nodes/:name", { name: "n4" });
  assert.equal((await call("DELETE /api/v1/nodes", { range: "n[1,5]" })).failed.length, 1, "n1 is up");
  await call("POST /api/v1/groups/:name/rename", { name: "spare", newName: "old" });
  const { text: original } = await call("GET /api/v1/cluster/entries", { group: "old" });
  await call("POST /api/v1/cluster/edit", {
    original,
    text: original.replace("{}", "{loader: grub}"),
    file: "old.yaml",
  });
  await call("DELETE /api/v1/groups/:name", { name: "old" });

  await call("POST /api/v1/job-rules", { range: "n1", change: { kind: "block" } });
  await call("GET /api/v1/history/:number/files", { number: "1" });
  assert.deepEqual((await call("GET /api/v1/rollouts/:number", { number: "1" })).current, ["n1"]);
  await call("POST /api/v1/nodes/:name/wipe-disks", { name: "n1", cancel: true });
  const kernel = programBytes();
  const program = { name: "linux", sha256: hash("sha256", kernel) };
  const piece = { sha256: program.sha256, bytes: kernel.length, offset: 0, data: kernel.toString("base64") };
  await call("POST /api/v1/one-time-boots/files", piece);
  await call("POST /api/v1/one-time-boots", { range: "n1", kind: "kernel", program });
  await call("POST /api/v1/one-time-boots/cancel", { range: "n1", dryRun: true });
  await call("POST /api/v1/images/promote", { reference: `debian-13@${versions[1]}` });
  await call("POST /api/v1/images/rollback", { name: "debian-13" });
  await call("POST /api/v1/images/collect", { dryRun: true });
  await call("DELETE /api/v1/images/:reference", { reference: `debian-13@${versions[2]}`, dryRun: true });
  await call("POST /api/v1/backups");
  await call("POST /api/v1/tokens", { name: "ci", role: "viewer" });
  await call("DELETE /api/v1/tokens/:name", { name: "ci", dryRun: true });
  core.useCases.logins.sessions.start({ caller: { name: "ada", role: "admin" }, isValid: () => true }, "::1");
  await call("DELETE /api/v1/sessions/:name", { name: "ada", dryRun: true });
  await call("GET /api/v1/groups/:name", { name: "rack" });
  await call("GET /api/v1/why/:subject", { subject: "n1" });
  for (const part of ["", "/origins", "/render"] as const)
    await call(`GET /api/v1/nodes/:name${part}`, { name: "n1" });
  await call("GET /api/v1/nodes/:name/bmc-recording", { name: "n1" });
  // The remaining reads take no required parameter.
  for (const [key, { kind, request }] of Object.entries<Route>(routes))
    if (key.startsWith("GET /api/v1/") && kind === "json" && (request?.safeParse({}).success ?? true))
      await call(key as "GET /api/v1/status");
});
