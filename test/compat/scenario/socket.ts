/** The socket routes that inventory.ts and stored-state.ts do not cover, and the errors of all routes. */
import type { Step } from "../fixtures.ts";
import { conflictingClusterFile, invalidClusterFile, smallClusterFile } from "./commands.ts";
import { credential, disableAgent, versions } from "./setup.ts";
import { api, change, fails, node, rejected, shapeOnly, start } from "./steps.ts";

const small = { text: smallClusterFile, file: "small.yaml" };

export const socket: Step[] = [
  disableAgent,
  start(),
  api("GET /api/nodes?brief=1"),
  api("GET /api/nodes?range=n003,remote"),
  api("GET /api/nodes?range=%40edge&brief=1"),
  api("GET /api/nodes?range=&brief=1"),
  api("GET /api/events?range=n002&limit=2"),
  api("GET /api/history?limit=1"),
  api("GET /api/why/52%3A54%3A00%3Aff%3A00%3A02"),
  api("GET /api/cluster"),
  shapeOnly(api("POST /api/snapshot")),
  {
    kind: "stream",
    path: "/api/events/stream?range=n001",
    trigger: node(1, "POST /phase", credential(1), { phase: "failed", message: "test failure" }),
  },
  ...[
    "/api/missing",
    "/api/nodes?range=missing",
    "/api/nodes?range=n%5B1-",
    "/api/origins?range=missing",
    "/api/job-rules?range=missing",
    "/api/events?limit=0",
    "/api/events?range=missing",
    "/api/events/stream?range=missing",
    "/api/history?limit=x",
    "/api/why/missing",
    "/api/render/missing",
  ].map((path) => fails(api(`GET ${path}`))),
  fails(api("PUT /api/nodes", {})),

  ...[
    { kind: "cancel-reboot" },
    { kind: "drain", now: false },
    { kind: "undrain" },
    { kind: "block" },
    { kind: "unblock" },
    { kind: "limit", limit: null },
    { kind: "limit", limit: 3 },
    { kind: "reboot", now: true },
  ].flatMap((rule) => [
    api("POST /api/job-rules", { range: "n[001-002]", change: rule }),
    api("GET /api/job-rules?range=n%5B001-002%5D"),
  ]),
  api("POST /api/job-rules", { range: "remote", change: { kind: "block" }, dryRun: true }),
  fails(api("POST /api/job-rules", { range: "n001", change: { kind: "limit", limit: -1 } })),
  fails(api("POST /api/job-rules", { change: { kind: "unknown" } })),
  fails(api("POST /api/job-rules", { range: "missing", change: { kind: "block" } })),

  api("POST /api/wipe-disks", { node: "n001", cancel: true }),
  api("POST /api/wipe-disks", { node: "n001", dryRun: true }),
  api("POST /api/wipe-disks", { node: "n001", disks: ["sda"] }),
  fails(api("POST /api/wipe-disks", { node: "n001", disks: ["missing"] })),
  fails(api("POST /api/wipe-disks", { node: "missing" })),
  fails(api("POST /api/wipe-disks", { disks: "sda" })),

  api("POST /api/images/promote", { reference: `base@${versions[3]}`, tag: "test", dryRun: true }),
  api("POST /api/images/promote", { reference: "base:canary" }),
  api("POST /api/images/rollback", { name: "base", tag: "current", dryRun: true }),
  api("POST /api/images/rollback", { name: "base" }),
  api("POST /api/images/collect", { name: "base", keep: 0, dryRun: true }),
  api("POST /api/images/collect", {}),
  api("DELETE /api/images", { reference: `base@${versions[3]}`, dryRun: true }),
  api("DELETE /api/images", { reference: `base@${versions[3]}` }),
  fails(api("POST /api/images/promote", { reference: "missing" })),
  fails(api("POST /api/images/promote", { tag: 1 })),
  fails(api("POST /api/images/rollback", { name: "base", tag: "canary" })),
  fails(api("POST /api/images/collect", { keep: -1 })),
  fails(api("DELETE /api/images", { reference: "base:canary" })),

  rejected(api("POST /api/cluster/plan", { text: invalidClusterFile, file: "invalid.yaml" })),
  rejected(api("POST /api/cluster/plan", { text: conflictingClusterFile, file: "conflict.yaml" })),
  rejected(api("POST /api/cluster/plan", { text: "version: 0\n", file: "version.yaml" })),
  rejected(api("POST /api/cluster/plan", { text: "nodes: [", file: "syntax.yaml" })),
  rejected(api("POST /api/cluster/plan", {})),
  rejected(api("POST /api/cluster/apply", { ...small, plan: "0000000000000000", force: true })),
  { ...change(api("POST /api/cluster/plan", small)), save: { plan: "hash" } },
  change(api("POST /api/cluster/apply", { ...small, plan: "{{plan}}", force: true })),
  rejected(api("POST /api/rollback", { to: -1 })),
  rejected(api("POST /api/rollback", { to: 999 })),
  { ...change(api("POST /api/rollback", { to: 8, dryRun: true })), save: { plan: "hash" } },
  change(api("POST /api/rollback", { to: 8, plan: "{{plan}}", force: true })),
  api("GET /api/history?limit=2"),
];
