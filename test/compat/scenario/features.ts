/** The commands, routes and metrics of power control, HTTP services, Slurm, node logs, backups, the installation and Vagrant. */
import type { Step } from "../fixtures.ts";
import { root } from "../sandbox/layout.ts";
import { readConsole } from "./setup-features.ts";
import { bringUp, credential, fullConfiguration, fullReport, pxeOptions } from "./setup.ts";
import {
  api,
  apiAs,
  cli,
  exec,
  fails,
  journal,
  node,
  read,
  shapeOnly,
  start,
  withText,
  write,
} from "./steps.ts";

const metrics: Step[] = [
  { kind: "dhcp", mac: "52:54:00:00:00:01", options: pxeOptions },
  ...["n001.rack.test", "n006-ib0.rack.test", "files.rack.test", "missing.rack.test", "outside.test"].map(
    (name): Step => ({
      kind: "dns",
      name,
    }),
  ),
  journal(1, "c", ["an entry"]),
  node(1, "POST /report", credential(1), {
    ...fullReport,
    problems: [{ kind: "unit", subject: "cron.service", message: "failed" }],
    updates: { version: "old", boot: { image: "old" } },
  }),
  cli("list-nodes n001 --json"),
  apiAs("viewer", "GET /metrics"),
];

const health: Step[] = [
  cli("health accept n001 --dry-run --json"),
  fails(cli("health accept missing")),
  apiAs("operator", "POST /api/v1/accept-hardware", { range: "n001" }),
];

const logs: Step[] = [
  cli("logs n001 --limit 1 --unit unit1 --priority warning --boot -1 --json"),
  cli("logs n001 -u unit0 -p err -b 0 --json"),
  fails(cli("logs missing")),
  fails(cli("logs n001 --priority loud")),
  fails(exec("provision logs n001 -f --limit 1 --json", { until: "line" })),
  fails(cli("logs missing --follow")),
  apiAs("operator", "GET /api/v1/logs?range=n001&unit=unit0.service&priority=err&boot=-2"),
  fails(apiAs("viewer", "GET /api/v1/logs?range=n001")),
  { kind: "stream", path: "/api/v1/logs/stream?range=n001", trigger: journal(1, "c", ["a new entry"]) },
  { ...journal(1, "c", []), token: "0".repeat(64) } as Step,
];

const power: Step[] = [
  ...[
    "on n006 --network-boot",
    "reset n006 --network-boot",
    "shutdown n006",
    "cycle n006 --network-boot",
    "off n006",
  ].flatMap((line) => [
    cli(`power ${line} --dry-run --json`),
    cli(`power ${line} --parallel 2 --stagger 0 --json`),
  ]),
  cli("power cycle n006 --force --dry-run --json"),
  // A machine that is off cannot be reset.
  fails(cli("power reset n006 --force --dry-run --json")),
  fails(cli("power status n[001,006] --parallel 1 --json")),
  fails(cli("power off missing")),
  apiAs("viewer", "GET /api/v1/power?range=n006"),
  apiAs("operator", "POST /api/v1/power", { range: "n006", action: "on", networkBoot: true }),
  { kind: "bmc", file: "other.pem" },
  cli("power status n007 --accept-certificate --json"),
  apiAs("admin", "POST /api/v1/power/certificates", { range: "n007" }),
  cli("locate n007 --off --dry-run --json"),
  fails(cli("locate n006 --json")),
  apiAs("operator", "POST /api/v1/locate", { range: "n007", dryRun: true }),
  fails(cli("reboot n007 --power-cycle --dry-run --json")),

  ...readConsole,
  api("POST /api/v1/nodes/n006/console/input", { data: btoa("typed\n") }),
  api("GET /api/v1/nodes/n006/console?after={{position}}"),
  api("GET /api/v1/nodes/n006/console/log"),
  withText(cli("console n006 --log")),
  exec("provision console n006 --force"),
  fails(cli("console missing --log")),
];

const services: Step[] = [
  cli(
    "add-service shop --nodes n008 --port 3000 --listen :8081 --trusted-proxies 192.0.2.1 --dry-run --json",
  ),
  fails(cli("add-service shop --nodes missing --port 0 --listen nonsense --check bad")),
  cli("set-service web --no-check --no-certificate --no-key --dry-run --json"),
  cli(
    `set-service web --nodes n[007-008] --port 8001 --listen :8444 --check /up --certificate ${root}/other.pem --key ${root}/other.pem --timeout 5 --json`,
  ),
  cli("set-service web --check-host shop.example.org --json"),
  cli("set-service web --no-check-host --json"),
  cli("set-service web --trusted-proxies 192.0.2.1,2001:db8::/32 --json"),
  cli("set-service web --no-trusted-proxies --json"),
  fails(cli("set-service missing --port 80")),
  cli("remove-service web --dry-run --json"),
  apiAs("admin", "POST /api/v1/services", {
    name: "shop",
    nodes: "n008",
    port: 3000,
    listen: ":8081",
    timeoutSeconds: 5,
  }),
  apiAs("admin", "PATCH /api/v1/services/shop", { check: "/healthz", timeoutSeconds: null }),
  fails(
    apiAs("admin", "POST /api/v1/services", { name: "other", nodes: "n008", port: 3000, listen: ":8081" }),
  ),
  apiAs("admin", "DELETE /api/v1/services/shop"),
  cli("remove-service web --json"),
  fails(cli("list-services web")),
];

const slurm: Step[] = [
  apiAs("viewer", "GET /api/v1/heads"),
  fails(cli("head status --json")),
  apiAs("viewer", "GET /api/v1/slurm"),
  fails(cli("slurm status --json")),
  apiAs("admin", "POST /api/v1/slurm/enable", { range: "@edge", dryRun: true }),
  apiAs("admin", "POST /api/v1/slurm/disable", { range: "n006", dryRun: true }),
  apiAs("admin", "POST /api/v1/slurm/disable", { force: true }),
  cli("slurm status --json"),
];

/** The node's simulated agent confirms nothing, so the rotation is not waited for. */
const rotations: Step[] = [
  cli("rotate host-key n006 --force --dry-run --json"),
  cli("rotate authority --force --timeout 60 --dry-run --json"),
  fails(cli("rotate munge-key --json")),
  shapeOnly(cli("rotate gossip-key --no-wait --json")),
  shapeOnly(cli("rotate status --json")),
  apiAs("admin", "POST /api/v1/rotations", { secret: "authority", force: true, dryRun: true }),
  shapeOnly(apiAs("viewer", "GET /api/v1/rotations")),
  shapeOnly(apiAs("viewer", "GET /api/v1/rotations/gossip-key")),
];

export const features: Step[] = [
  write({
    "provision.yaml": fullConfiguration
      .replace("nat: false, ntp: false", "nat: true, ntp: true")
      .replace("wire:", "sharedNetwork:"),
  }),
  start(),
  ...bringUp(2, "second-credential"),
  ...metrics,
  // The state of a backend depends on when HAProxy checks it.
  shapeOnly(apiAs("viewer", "GET /api/v1/services")),
  shapeOnly(apiAs("viewer", "GET /api/v1/services/web")),
  ...health,
  ...logs,
  ...power,
  ...services,
  ...slurm,
  ...rotations,
];

const unit = "system/etc/systemd/system/provision.service";

/** Commands that need no head. Those that change a system always get `--root`. */
export const offline: Step[] = [
  shapeOnly(cli("setup --without-lab --dry-run --json")),
  cli(
    `init --config init.yaml --interface eth0 --address 10.77.0.2 --pool 10.77.0.100-10.77.0.110 --without dns,nat --without ntp --export /opt:ro --dry-run`,
  ),

  cli("backup head.db --force --dry-run --json"),
  fails(cli("backup head.db")),
  cli("backup other.db --allow-unmounted --dry-run --json"),
  fails(cli("restore missing.db")),
  fails(cli("restore test.pem")),

  cli("build-image work --from base:canary --package gcc,make --remove-package slurmd --dry-run --json"),
  cli("build-image other --definition images.d/site --dry-run --json"),

  cli("set-node n006 --image work"),
  cli("slurm enable n006 --root system --keep-edited --dry-run --json"),
  cli("slurm enable n006 --root system --force --json"),
  cli(
    "slurm enable --accounting --enforce-limits --restrict-logins --power-off-idle 30m --root system --dry-run --json",
  ),
  cli(
    "slurm enable --no-accounting --no-enforce-limits --no-restrict-logins --no-power-off-idle --root system --dry-run --json",
  ),
  cli("uninstall --feature slurm --root system --dry-run --json"),
  fails(cli("slurm disable --root system --keep-edited --dry-run")),
  cli("slurm disable --discard-jobs --keep-packages --root system --force --json"),

  write({ [unit]: "edited\n" }),
  cli("install --root system --keep-edited --dry-run"),
  fails(cli("uninstall --root system --save-purge-list")),
  cli("uninstall --root system --keep-edited"),
  read(unit),
  cli("install --root system --force"),
  cli("uninstall --root system --purge -y --dry-run"),
  cli("uninstall --root system --purge --yes --force"),
  fails(cli("install --root missing")),

  cli("vagrant init --directory project --dry-run"),
  cli("vagrant init --directory project --force --json"),
  shapeOnly(
    cli(
      "vagrant machines project/cluster.yaml --nodes 2 --firmware bios --accelerator tcg --memory 600 --cpus 2 --heads 1 --json",
    ),
  ),
];
