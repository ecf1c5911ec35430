import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { limits } from "../../../../server/base/lib/limits.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import { addVersion } from "../../../support/images/image-versions.ts";
import { fillMetrics } from "../../../support/head/metrics-scene.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { serveApi } from "../api/api-fixture.ts";

function read(file: string): string {
  return readFileSync(join(import.meta.dirname, "../../../..", file), "utf8");
}

test("the metrics show boots, nodes, DHCP and components, and names from nodes stay text", async (t) => {
  const { core } = await serveApi(t);
  await fillMetrics(core);
  const lines = new Set((await core.useCases.metrics.scrape()).split("\n"));
  const expected = String.raw`
    boot_duration_seconds_sum 30
    boot_duration_seconds_count 1
    boot_phase_duration_seconds_sum{phase="loader"} 3
    boot_phase_duration_seconds_sum{phase="kernel"} 12
    boot_phase_duration_seconds_count{phase="kernel"} 1
    boot_phase_duration_seconds_count{phase="initrd"} 0
    boots_started_total 1
    served_bytes_total{protocol="tftp",file="loader"} 70000
    served_bytes_total{protocol="http",file="kernel"} 1000
    events_total{kind="failed"} 1
    nodes{phase="up"} 1
    nodes{phase="lost"} 0
    node_phase{node="n2",phase="failed"} 1
    node_drained{node="n3"} 1
    unhealthy_nodes 1
    node_unhealthy{node="n3",check="memory"} 1
    health_alarm_nodes{check="mounts"} 3
    recovery_attempts_total 3
    recovery_nodes{state="gave-up"} 1
    gpus{model="NVIDIA A100",driver="nvidia",usable="true"} 1
    node_gpus{node="n1",model="NVIDIA A100",driver="nvidia",usable="true"} 1
    degraded_bonds 1
    node_bond_degraded{node="n1",bond="b\"0\\\n# x"} 1
    node_bond_degraded{node="n1",bond="bond1"} 0
    degraded_arrays 1
    node_array_state{node="n1",array="data",state="degraded"} 1
    node_problems{node="n1",kind="mount"} 2
    node_cpu_busy_ratio{node="n1"} 0.25
    remote_jobs 2
    dhcp_decisions_total{server="dhcp",decision="offer",reason=""} 3
    dhcp_decisions_total{server="dhcp",decision="drop",reason="pool-exhausted"} 2
    dhcp_decisions_total{server="dhcp",decision="drop",reason="not-saved"} 0
    dhcp_pool_addresses{subnet="10.9.0.0/24"} 51
    dhcp_pool_used_addresses{subnet="10.9.0.0/24"} 1
    boot_queue_machines{state="waiting"} 4
    service_state{service="web",state="stopped"} 1
    service_backends{service="web",state="up"} 0
    rack_cache_up{cache="10.9.0.5:8080"} 1
    heartbeats_total{outcome="accepted"} 9
    live_updates_total{outcome="sent"} 3
    accounts{kind="users"} 7
    component_up{component="nfs"} 0
    component_restarts_total{component="nfs"} 2`;
  const missing = expected
    .trim()
    .split(/\n */)
    .filter((line) => !lines.has(`provision_${line}`));
  assert.deepEqual(missing, []);
});

test("a boot that starts again is timed from its new start", async (t) => {
  const { core } = await serveApi(t);
  await fillMetrics(core);
  const mac = "52:54:00:00:00:03" as Mac;
  const offer = { kind: "offered", mac, client: "firmware", firmware: "bios", bootFile: "x" } as const;
  core.tracker.record({ ...offer, atMs: 0 });
  core.tracker.record({ kind: "root", mac, atMs: 1000 });
  core.tracker.record({ ...offer, atMs: 500_000 });
  core.tracker.record({ kind: "up", mac, atMs: 507_000 });
  const text = await core.useCases.metrics.scrape();
  assert.match(text, /^provision_boot_duration_seconds_sum 37$/m);
  assert.match(text, /^provision_boot_phase_duration_seconds_count\{phase="root"} 1$/m);
});

test("a family of many nodes has one header, and above the limit only nodes with problems have series", async (t) => {
  const { core, run } = await serveHead(t);
  await run("add-node", "n[1-450]", "--mac", "52:54:00:00:00:01+");
  core.tracker.record({
    kind: "failed",
    mac: "52:54:00:00:00:02" as Mac,
    atMs: Date.now(),
    message: "no root",
  });
  const all = await core.useCases.metrics.scrape();
  assert.equal(all.match(/^provision_node_phase\{.*} 1$/gm)?.length, 450);
  assert.equal(all.match(/^# (?:HELP|TYPE) provision_node_phase /gm)?.length, 2);
  t.mock.property(limits, "metricNodes", 449);
  const few = await core.useCases.metrics.scrape();
  assert.deepEqual(few.match(/^provision_node_phase.*/gm), [
    'provision_node_phase{node="n2",phase="failed"} 1',
  ]);
  assert.match(few, /^provision_nodes\{phase="new"} 449$/m);
});

test("the manual lists exactly the metrics that exist, and the rules and the dashboard use only those", async (t) => {
  const { core } = await serveApi(t);
  addVersion(core.config.imageStore, "debian-13", 1, "current");
  await fillMetrics(core);
  const text = await core.useCases.metrics.scrape();
  const documented =
    (
      read("docs/metrics.md")
        .split("## Reference")[1]
        ?.match(/^\| `[^|]+/gm) ?? []
    )
      .join(" ")
      .match(/\w+/g) ?? [];
  assert.deepEqual(documented.toSorted(), text.match(/(?<=^# TYPE provision_)\w+/gm)?.toSorted());
  const series = new Set(text.match(/^\w+/gm));
  for (const file of ["alerts.yml", "grafana-dashboard.json"]) {
    const used = new Set(read(`packaging/monitoring/${file}`).match(/provision_\w+/g));
    assert.ok(used.size > 5);
    assert.deepEqual([...used.difference(series)], [], file);
  }
});
