/** Rollouts, rotations, health checks, TPM enrolments, actions, two architectures, rack caches and file servers. */
import type { Step } from "../fixtures.ts";
import { root } from "../sandbox/layout.ts";
import { gpus } from "./setup-operations.ts";
import { credential, fullConfiguration, fullReport, reportWith } from "./setup.ts";
import { api, apiAs, boot, cli, fails, node, shapeOnly, start, write } from "./steps.ts";

/** Reads and uses what setup-operations.ts stored. */
export const storedOperations: Step[] = [
  write({
    "provision.yaml": fullConfiguration
      .replace("agent: true", "agent: false")
      .replace("drain: false", "drain: true"),
  }),
  start(),
  apiAs("viewer", "GET /api/v1/history/actions"),
  apiAs("admin", "GET /api/v1/identities"),
  apiAs("viewer", "GET /api/v1/rotations"),
  apiAs("viewer", "GET /api/v1/rollouts"),
  apiAs("viewer", "GET /api/v1/rollouts/1"),
  cli("rollout status 1 --json"),
  fails(cli("rollout status 1 --wait --json")),
  cli("rollback-image mixed --architecture arm64 --without-standby --json"),

  // The head knows which hardware to expect, so it notices the missing GPU.
  node(6, "POST /report", credential(6), reportWith(gpus.slice(1))),
  cli("health accept n006 --dry-run --json"),
  shapeOnly(apiAs("viewer", "GET /api/v1/brief-nodes?range=n006")),
  apiAs("viewer", "GET /metrics"),
];

const siteKeys = `cache: http://10.77.0.2:8080
sharedSource: 10.77.0.5:/export/shared
slurmDirectory: ${root}/slurm
exports:
  /srv/data: { source: "10.77.0.5:/export/data" }
nfs: { portableRoots: true }
cluster: { gossipSlowdown: 2 }
accounts: { checkAccess: false }
smallInitrds: true
nicNumbering: firmware
testCluster:
  allowHosts: [10.77.0.0/24]
  allowPowerPrograms: [virtual]
  allowNotifications: true
  absentServers: [n008]
`;

const movedDisk = { name: "sda", bytes: 18e9, content: "ext4", owner: { marker: "{{n003.diskMarker}}" } };

/** A disk of n003 has moved to n006. */
const adoption: Step[] = [
  node(6, "POST /report", credential(6), {
    ...fullReport,
    hardware: { ...fullReport.hardware, gpus },
    storage: { ...fullReport.storage, disks: [movedDisk] },
  }),
  cli("adopt-disks n006 --disk sda --force --dry-run --json"),
  apiAs("admin", "POST /api/v1/nodes/n006/adopt-disks", { disk: "sda", force: true }),
];

export const operations: Step[] = [
  write({
    "provision.yaml": (fullConfiguration + siteKeys)
      .replace("agent: true", "agent: false")
      .replace("wire: rack2", "wire: rack2\n    cache: http://10.77.2.5:8080"),
  }),
  shapeOnly(cli("cache config 10.77.2.5:8080 --directory /srv/cache --max-size 1GB --json")),
  fails(cli("cache config")),
  shapeOnly(cli("setup --architecture arm64 --dry-run --json")),
  start(),
  boot(3),
  node(6, "GET /members", credential(6)),
  apiAs("viewer", "GET /metrics"),
  apiAs("viewer", "GET /api/v1/origins?range=n003"),
  apiAs("viewer", "GET /api/v1/unreadable-images"),
  apiAs("admin", "POST /api/v1/nodes/remove", { range: "n008", dryRun: true }),
  shapeOnly(api("POST /api/v1/backups/temporary")),
  shapeOnly(api("POST /api/v1/snapshots")),
  cli(
    "add-service shop --nodes n008 --port 3000 --listen :8081 --check /up --check-host shop.test --dry-run --json",
  ),
  cli("promote-image base:canary --without-standby --dry-run --json"),
  ...adoption,

  apiAs("operator", "POST /api/v1/rollouts", {
    range: "n006",
    batch: "50%",
    now: true,
    fast: true,
    dryRun: true,
  }),
  node(6, "POST /next-boot", credential(6), { architecture: "amd64" }),
  cli("reboot n006 --now --fast --no-wait --json"),
  shapeOnly(node(6, "POST /next-boot", credential(6), { architecture: "amd64" })),

  fails(
    cli(
      "boot-once n006 --kernel none --initrd none --kernel-argument a --answer-file none --yes --dry-run --json",
    ),
  ),
  fails(cli("boot-once n006 --efi none -y --json")),
  fails(cli("boot-once n006 --cancel --json")),
  cli("boot-once --list --json"),
  apiAs("viewer", "GET /api/v1/one-time-boots"),

  cli("set-node n006 --setting machineKind=gpu --dry-run --json"),
  shapeOnly(cli("check-rack n006 --no-speed-tests --csv returns.csv --json")),
  shapeOnly(apiAs("viewer", "GET /api/v1/rack-check")),
  cli("bmc status n006 --json"),
  ...["setup n006 --dry-run", "password n006", "firmware n006", "settings n006", "log n006"].map((words) =>
    fails(cli(`bmc ${words} --json`)),
  ),

  ...["host-key n006", "gossip-key", "munge-key", "authority"].flatMap((secret) =>
    ["--timeout 60", "--no-wait"].map((flag) => cli(`rotate ${secret} --force ${flag} --dry-run --json`)),
  ),
];
