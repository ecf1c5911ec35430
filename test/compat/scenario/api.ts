/** The routes below /api/v1 on the TCP listener, each with the lowest role that may use it. features.ts has those of optional features. */
import type { Step } from "../fixtures.ts";
import { conflictingClusterFile, invalidClusterFile, smallClusterFile } from "./commands.ts";
import { apiUrl } from "./setup-features.ts";
import { credential, fullConfiguration, versions } from "./setup.ts";
import { api, apiAs, change, cli, fails, node, rejected, shapeOnly, start, write } from "./steps.ts";

const view = (path: string): Step => apiAs("viewer", `GET /api/v1${path}`);
const admin: typeof api = (route, body) => apiAs("admin", route.replace(" ", " /api/v1"), body);

const remote = (line: string): Step =>
  ({
    ...cli(`${line} --remote ${apiUrl}`),
    env: { PROVISION_TOKEN: "{{operator}}", PROVISION_CA_FILE: "test.pem" },
  }) as Step;

const reading: Step[] = [
  ...[
    "/openapi.json",
    "/status",
    "/nodes?limit=1&offset=2",
    "/nodes?range=n006",
    "/nodes/n001",
    "/nodes/n003/origins",
    "/groups?limit=1",
    "/groups/edge",
    "/images",
    "/leases?limit=2",
    "/discovered",
    "/events?range=n003&limit=2",
    "/events?limit=1&before=3",
    "/history?limit=1&before=6",
    "/why/n003",
    "/node-names?range=@phase:new",
    "/job-rules?range=n002",
  ].map(view),
  ...["/check", "/nodes/remote/render", "/cluster", "/tokens?limit=1"].map((path) => admin(`GET ${path}`)),
  { kind: "stream", path: "/api/v1/events/stream", lastEventId: "1" },
  {
    kind: "stream",
    path: "/api/v1/events/stream?range=n006",
    trigger: node(6, "POST /phase", credential(6), { phase: "failed", message: "test failure" }),
  },
  ...[
    "/missing",
    "/nodes/missing",
    "/nodes?limit=0",
    "/nodes?colour=red",
    "/nodes?range=n%5B1-",
    "/cluster",
  ].map((path) => fails(view(path))),
  fails({ ...api("GET /api/v1/status"), token: "wrong" } as Step),
  fails(apiAs("operator", "POST /api/v1/nodes", { range: "x1" })),
  fails(apiAs("admin", "POST /api/v1/snapshots")),
];

const inventory: Step[] = [
  ...[
    admin("POST /groups", {
      name: "web",
      groups: ["edge"],
      image: "base:canary",
      loader: "grub",
      kernelArguments: ["a=1"],
      options: [{ code: 224, hex: "0a0b" }],
      settings: { root: "ram" },
    }),
    admin("PATCH /groups/web", { image: null, settingEdits: [{ op: "unset", path: ["root"] }] }),
    admin("POST /nodes", {
      range: "a[1-2]",
      macs: [{ start: "52:54:00:aa:00:01" }, ["52:54:00:aa:01:01", "52:54:00:aa:01:09"]],
      ip: { start: "10.77.0.40" },
      uuid: [1, 2].map((number) => `4c4c4544-0000-1000-8000-00000000010${number}`),
      clientIds: [["01aa", "01ab"]],
      relayPort: ["0a/01", "0a/02"],
      groups: ["web"],
    }),
    admin("POST /nodes", { range: "found", fromDiscovered: true, dryRun: true }),
    admin("PATCH /nodes", {
      range: "a[1-2]",
      addMacs: [{ start: "52:54:00:aa:02:01" }],
      uuid: null,
      settingEdits: [{ op: "set", path: ["services", "cron.service"], value: "off" }],
    }),
    admin("PATCH /nodes/a1", { rename: "b1", settings: null, groups: [] }),
    admin("DELETE /nodes/b1?dryRun=true"),
    admin("DELETE /nodes/b1"),
    admin("DELETE /nodes?range=a2,n001"),
    admin("DELETE /groups/web"),
  ].map(change),
  ...[
    admin("POST /nodes", {
      range: "x1",
      macs: [["52:54:00:00:00:01"]],
      ip: ["10.77.0.11"],
      groups: ["missing"],
    }),
    admin("POST /nodes", { range: 1, colour: "red" }),
    admin("POST /nodes", "{"),
    admin("PATCH /nodes/missing", { loader: "grub" }),
    admin("PATCH /groups/rack", { groups: ["storage"] }),
    admin("DELETE /nodes/n001"),
    admin("DELETE /groups/rack"),
    admin("POST /cluster/plan", { text: invalidClusterFile, file: "invalid.yaml" }),
    admin("POST /cluster/plan", { text: conflictingClusterFile, file: "conflict.yaml" }),
    admin("POST /cluster/rollback", { to: 999 }),
  ].map(rejected),
];

const small = {
  text: smallClusterFile.replace("00:00:00:03", "00:00:00:33"),
  file: "small.yaml",
  merge: true,
};

const edgeEntry = "version: 1\ngroups:\n  edge: {}\n";

const changes: Step[] = [
  admin("GET /cluster/entries?group=edge"),
  admin("POST /cluster/edit", { original: edgeEntry, text: edgeEntry, file: "edge.yaml", dryRun: true }),
  admin("POST /groups/edge/rename", { newName: "border", dryRun: true }),
  { ...admin("POST /cluster/plan", small), save: { plan: "hash" } },
  rejected(admin("POST /cluster/apply", { ...small, plan: "0000000000000000" })),
  change(admin("POST /cluster/apply", { ...small, plan: "{{plan}}", force: true })),
  change(admin("POST /cluster/rollback", { to: 11, force: true })),

  apiAs("operator", "POST /api/v1/job-rules", { range: "n001", change: { kind: "limit", limit: 3 } }),
  fails(apiAs("viewer", "POST /api/v1/job-rules", { range: "n001", change: { kind: "block" } })),
  admin("POST /nodes/n001/wipe-disks", { disks: ["sda"] }),
  fails(admin("POST /nodes/n001/wipe-disks", { disks: ["missing"] })),
  fails(admin("POST /nodes/n001/adopt-disks", { disk: "sda" })),
  admin("POST /identities", { range: "n001", fingerprint: `ecc:${"5a".repeat(32)}`, dryRun: true }),
  admin("GET /identities"),

  admin("POST /images/promote", { reference: "base:canary", tag: "current" }),
  admin("POST /images/rollback", { name: "base" }),
  admin("POST /images/collect", { name: "base", keep: 0, dryRun: true }),
  admin(`DELETE /images/base@${versions[3]}`),
  fails(admin("DELETE /images/base:canary")),

  shapeOnly(admin("POST /backups")),
  shapeOnly(api("POST /api/v1/backups/temporary")),
];

const access: Step[] = [
  remote("limit n001 1 --json"),
  fails(remote("export")),
  fails(remote("backup")),

  ...["/", "/nodes", "/nodes/n001", "/images", "/services", "/history"].map((path): Step => ({
    kind: "page",
    path,
    token: "{{viewer}}",
  })),
  { ...api("GET /login"), token: "" } as Step,
  admin("POST /login-links", { role: "viewer" }),
  cli("dashboard --role operator --json"),
  admin("GET /sessions?limit=1"),
  admin("DELETE /sessions/viewer?dryRun=true"),
  cli("list-sessions --json"),
  cli("remove-session viewer --dry-run --json"),
  fails(cli("remove-session missing")),

  admin("POST /tokens", { name: "ci", role: "viewer", lifetimeSeconds: 3600 }),
  fails(admin("POST /tokens", { name: "ci", role: "viewer" })),
  admin("DELETE /tokens/ci"),
  cli("add-token dry --dry-run --json"),
  cli("remove-token viewer --dry-run --json"),
  cli("remove-token viewer --json"),
  fails(view("/caller")),
  fails(cli("remove-token missing")),
  fails(cli("add-token bad --role king --expires never")),
];

export const versionedApi: Step[] = [
  write({ "provision.yaml": fullConfiguration.replace("agent: true", "agent: false") }),
  start(),
  ...reading,
  ...inventory,
  ...changes,
  ...access,
];
