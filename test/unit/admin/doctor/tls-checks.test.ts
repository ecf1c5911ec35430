import assert from "node:assert/strict";
import { test } from "node:test";
import { tlsChecks } from "../../../../server/admin/doctor/tls-checks.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { ClusterNode } from "../../../../server/state/model/node.ts";
import { writeSyntheticImage } from "../../../../server/testbed/simulate/synthetic-image.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("doctor names the nodes that need plain text, and then recommends requireTls", async (t) => {
  const { core, run } = await serveHead(t);
  const lines = async (requireTls = false): Promise<string[]> =>
    tlsChecks({ requireTls, file: "head.yaml" }, await core.useCases.plainNodes.list()).map(
      ({ state, message }) => `${state} ${message}`,
    );
  writeSyntheticImage(core.config.imageStore, "new", 4096, { tls: true });
  await run("add-node", "n[1-3]", "--mac", "52:54:00:00:00:01+");
  await run("set-node", "n3", "--image", "new");
  core.tracker.record({ kind: "up", mac: "52:54:00:00:00:03" as Mac, atMs: Date.now() });
  assert.deepEqual(await lines(), [
    "warn n[1-2]: debian-13@20260101-00000000 has no TLS, so secrets are sent in plain text",
    "warn n3: booted without TLS, so reports and logs are sent in plain text",
  ]);

  await core.exchanges.recordTls(core.directory.byName("n3") as ClusterNode);
  await run("set-node", "n1", "--image", "new", "--setting", "allowPlainBoot=true");
  await run("set-node", "n2", "--setting", "boot=local");
  assert.deepEqual(await lines(), ["warn n1: allowPlainBoot is set, but not needed"]);

  await run("set-node", "n1", "--unset", "allowPlainBoot");
  assert.deepEqual(await lines(), ["warn no node needs plain text, but the head still allows it"]);
  assert.deepEqual(await lines(true), ["ok all nodes must use TLS"]);
});
