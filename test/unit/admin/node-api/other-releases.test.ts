import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { z } from "zod";
import { connectHead } from "../../../../agent/session/head-client.ts";
import { olderForms, rejectedFields } from "../../../../agent/session/older-heads.ts";
import { ownDisks, withVanishedDisks } from "../../../../server/netboot/tracker/vanished-disks.ts";
import * as schemas from "../../../../server/state/model/node-reports.ts";
import { upgradePhase, upgradeReport } from "../../../../server/state/model/older-agents.ts";
import { storageWord } from "../../../../server/state/model/storage-word.ts";
import { storageFindings } from "../../../support/nodes/problem-texts.ts";
import { ProblemStore } from "../../../../server/state/store/problem-store.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { troubledReport } from "../../../support/nodes/troubled-node.ts";
import { FakeHead } from "../../agent/fake-head.ts";
import { raid5Reports } from "../../agent/storage/reports.ts";

const routes = {
  "/phase": schemas.phaseReportSchema,
  "/credential": schemas.credentialRequestSchema,
  "/report": schemas.nodeReportSchema,
  "/incidents": schemas.incidentBatchSchema,
  "/task-result": schemas.taskOutcomeSchema,
  "/next-boot": schemas.nextBootRequestSchema,
  "/certificate": schemas.certificateRequestSchema,
  "/wipe": schemas.wipeRequestSchema,
};

type JsonSchema = { properties?: Record<string, JsonSchema>; items?: JsonSchema };

/** Lists the paths of a schema's fields, without those in or below `omitted`. */
function fieldsOf({ properties = {}, items }: JsonSchema, omitted: readonly string[], prefix = ""): string[] {
  if (items) return fieldsOf(items, omitted, prefix);
  return Object.entries(properties)
    .filter(([key]) => !omitted.includes(prefix + key))
    .flatMap(([key, inner]) => [prefix + key, ...fieldsOf(inner, omitted, `${prefix}${key}.`)]);
}

/** Returns a request in the form of 0.6.0. */
function older<T extends object>(route: string, body: T): T {
  return JSON.parse(olderForms(route, body).next().value);
}

async function reportingNode(t: TestContext) {
  const rack = await openBootRack(t);
  const { base, node, credentials } = rack;
  const head = connectHead(`${base}/node/${node.id}`);
  t.after(async () => {
    head.close();
    await rack.close();
  });
  const post = async (path: string, body: object, secret = "secret"): Promise<number> =>
    (await head.post(path, secret, body, { limitMs: 60_000 })).status;
  const credentialDigest = createHash("sha256").update("secret").digest("hex");
  await post(
    "/credential",
    { credentialDigest },
    credentials.tokenOf(node, credentials.beginBoot(node, Date.now())),
  );
  return { ...rack, post };
}

test("older-heads.ts lists every field that was added after 0.5.0", () => {
  const fields = Object.entries(routes).flatMap(([route, schema]) => {
    const omitted = Object.values(rejectedFields).flatMap((byRoute) => byRoute[route] ?? []);
    return fieldsOf(z.toJSONSchema(schema) as JsonSchema, omitted).map((field) => `${route} ${field}`);
  });
  const released = readFileSync(join(import.meta.dirname, "fixtures/fields-of-0.5.0.txt"), "utf8");
  assert.deepEqual(fields.toSorted(), released.trim().split("\n").toSorted());
});

test("a rejected report is repeated with fewer fields, and the next one is complete again", async (t) => {
  const head = new FakeHead();
  await head.start();
  t.after(() => head.stop());
  const client = connectHead(head.url);
  for (const [rejected, requests, status] of [
    ["smartState", 2, 204],
    ["smart", 3, 204],
    ["load", 3, 400],
    ["nothing", 1, 204],
  ] as const) {
    head.reply = ({ body }) => (JSON.stringify(body).includes(`"${rejected}":`) ? 400 : 204);
    const response = await client.post("/report", "secret", troubledReport, { limitMs: 60_000 });
    assert.deepEqual([head.received.splice(0).length, response.status], [requests, status]);
    assert.equal(response.newConnection, rejected === "smartState");
  }
});

test("the texts of 0.6.0 give the same fields that the agent sends", async () => {
  const reports = await raid5Reports();
  const before = { ownDisks: ownDisks(reports["sound"]!.disks), refusals: [] };
  const vanished = withVanishedDisks({ ...reports["failed"]!, disks: [], refusals: [] }, before);
  assert.equal(vanished.refusals.length, 3);
  for (const storage of [...Object.values(reports), vanished]) {
    const report = { ...troubledReport, storage };
    assert.deepEqual(upgradeReport(older("/report", report)), report);
  }
  assert.equal(upgradePhase(older("/phase", { phase: "up", reportFollows: true })).reportFollows, true);
  const waits = ["the required mounts /a, /b", "the health check gpfs", "the NFS mount of /shared"];
  assert.deepEqual(
    waits.map((message) => upgradePhase({ phase: "waiting", message }).unlimitedWait),
    ["mount", "check", undefined],
  );
});

test("a SMART failure that 0.6.0 has announced keeps its key and gets its cause", async (t) => {
  const { database } = await openInventory(temporaryDirectory(t));
  const store = new ProblemStore(database);
  const record = {
    key: "1 disk S1",
    text: "sdb: SMART: failing (x)",
    check: "smart",
    startedAtMs: 1,
    sent: 0,
  };
  await store.save([[record.key, record]]);
  const stored = await store.all();
  await database.close();
  assert.deepEqual(stored, [{ ...record, cause: "smart" }]);
});

test("the head reads a refusal by its fields, whatever its wording", async () => {
  for (const report of Object.values(await raid5Reports())) {
    const refusals = report.refusals.map((each) => ({ ...each, subject: "x", reason: "y" }));
    assert.equal(storageWord({ ...report, refusals }), storageWord(report));
  }
});

test("no schema of a node's request rejects unknown fields", () => {
  for (const [name, schema] of Object.entries(schemas))
    assert.doesNotMatch(
      JSON.stringify(z.toJSONSchema(schema, { io: "input" })),
      /"additionalProperties":false/,
      name,
    );
});

test("the head drops unknown fields at every depth, within the size limit", async (t) => {
  const { post, node, tracker } = await reportingNode(t);
  const report = { ...troubledReport, storage: (await raid5Reports())["mismatches"] };
  const newer = JSON.parse(JSON.stringify(report).replaceAll('{"', '{"later":[1],"'));
  assert.equal(await post("/report", newer), 204);
  assert.deepEqual(tracker.reportOf(node), report);
  assert.equal(await post("/report", { ...report, later: "x".repeat(256 * 1024) }), 400);
});

test("states of a later release neither lose the node nor count as ok", async (t) => {
  const { post, node, tracker, storage } = await reportingNode(t);
  const sound = (await raid5Reports())["sound"]!;
  const gpus = [{ vendor: "intel", pciAddress: "a", pciId: "b", deviceFile: "/dev/accel/accel0" }];
  const hardware = { ...troubledReport.hardware, firmware: "u-boot", gpus };
  for (const [change, word, finding] of [
    [{ arrays: [{ ...sound.arrays[0], state: "frozen" }] }, "unknown safe", /upgrade the head/],
    [
      { root: { source: "peer", notes: [], next: { image: "a", state: "torn" } } },
      "unknown root",
      /upgrade the head/,
    ],
    [
      { refusals: [{ kind: "journal", array: "safe", subject: "log", reason: "full" }] },
      "refused",
      /log: full/,
    ],
  ] as const) {
    assert.equal(
      await post("/report", { ...troubledReport, hardware, storage: { ...sound, ...change } }),
      204,
    );
    assert.equal(storageWord(storage.stateOf(node.id)!), word);
    assert.match(storageFindings(storage.stateOf(node.id)!).join(), finding);
  }
  assert.equal(tracker.stateOf(node).phase, "up");
  assert.deepEqual(tracker.reportOf(node)?.hardware, { ...hardware, firmware: "unknown", gpus: [] });
});
