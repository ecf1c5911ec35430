/** Discovery, BMC accounts and inventories, rack checks, recovery, mirrors and image files. */
import type { Step } from "../fixtures.ts";
import { root } from "../sandbox/layout.ts";
import { incidents, rackConfiguration, rackReport, taskRequest, withoutSwitches } from "./setup-rack.ts";
import { bootUp, versions } from "./setup.ts";
import { api, apiAs, change, cli, fails, node, read, shapeOnly, start, write } from "./steps.ts";

const secondCredential = "second-credential";

/** Only this backup has the node n009. */
const restoreRack: Step[] = [
  { kind: "remove", files: ["provision.yaml", "snmp.yaml", "state/provision.db"] },
  cli("restore rack.db --json"),
];

/** Reads and uses what setup-rack.ts stored. */
export const storedRack: Step[] = [
  ...restoreRack,
  read("snmp.yaml"),
  { kind: "remove", files: ["images/work"] },
  cli("import-image work work.image --json"),
  cli("list-images --json"),
  { kind: "list", directory: "images/work" },

  write({ "provision.yaml": withoutSwitches }),
  start(),
  cli("export --secrets --json"),
  cli("bmc password n009 --json"),
  // The same machine needs no new setup of its BMC.
  ...bootUp(9, secondCredential),
  node(9, "POST /report", secondCredential, rackReport),
  cli("bmc status n009 --json"),
  // The head recognizes the batch, so the node still has each incident once.
  node(9, "POST /incidents", secondCredential, incidents),
  api("GET /api/v1/why/n009"),
  // The crash still drains the node.
  cli("list-nodes n009 --json"),
];

const mirror = "--mirror http://mirror.test/debian --mirror npm=http://mirror.test/npm";

const withoutHead: Step[] = [
  write({ "provision.yaml": `${rackConfiguration}cache: http://10.77.0.2:8080\n` }),
  cli(`build-image site ${mirror} --dry-run --json`),
  cli(`import-image other ${root}/shared --definition busybox ${mirror} --dry-run --json`),
  cli(`shell-image base --yes --definition busybox ${mirror} --dry-run --json`),
  fails(cli("build-image busybox --mirror unknown=http://mirror.test --dry-run")),

  fails(cli("export-image work work.image")),
  fails(cli("export-image missing")),
  cli(
    `export-image work work.image --architecture amd64 --image-store ${root}/images --force --dry-run --json`,
  ),
  cli("import-image work work.image --keep-tag --dry-run --json"),
  cli(`import-image work work.image --image-store ${root}/second-store --tag canary --json`),
  cli(`export-image base@${versions[1]} --json`),

  write({ "delivery.csv": "Serial Number\nAAA111\nBBB222\n" }),
  cli("import delivery.csv --names n[101-102] --json"),
  fails(cli("import delivery.csv --names n[101-103]")),
  write({
    "parts.csv":
      "Serial Number,Description,BMC Address,BMC User,BMC Password\nAAA111,Server,10.78.0.11,admin,factory\nCCC333,Switch,,,\n",
  }),
  cli("import parts.csv --names n101 --where Description=serv* --group compute --secrets --json"),
  shapeOnly(cli("cache config 10.77.0.2:8080 --directory /srv/cache --max-size 1GB --json")),
];

const discovery: Step[] = [
  change(cli("add-node spare --mac 52:54:00:dd:00:09 --serial DDD444 --json")),
  change(cli("set-node spare --serial EEE555 --json")),
  fails(cli("set-node spare --serial 7XK4Q93")),
  change(cli("set-node n009 --no-serial --json")),
  {
    kind: "node",
    from: "10.77.0.210",
    method: "GET",
    path: "/boot/52-54-00-ff-00-02/script.ipxe?serial=EEE555",
  },
  { kind: "node", from: "10.77.0.210", method: "POST", path: "/frame-test", body: "padding" },
  cli("discover spare --replace --dry-run --json"),
  apiAs("admin", "POST /api/v1/discover", { range: "spare", apply: true, replace: true, dryRun: true }),
  change(cli("discover spare --apply --replace --json")),
  cli("list-nodes spare --json"),
  fails(cli("discover missing")),
  {
    kind: "dhcp",
    mac: "52:54:00:bb:00:99",
    relay: true,
    address: "10.77.2.208",
    options: { 60: Buffer.from("iDRAC").toString("hex") },
  },
  apiAs("viewer", "GET /api/v1/discovered-bmcs"),
];

const bmcs: Step[] = [
  { kind: "bmc", file: "test.pem" },
  ...["health", "firmware", "settings", "log"].map((part) => cli(`bmc ${part} n009 --json`)),
  apiAs("operator", "GET /api/v1/bmc-inventory?range=n009&part=settings"),
  apiAs("viewer", "GET /api/v1/bmc-setups?range=n009"),
  apiAs("admin", "GET /api/v1/nodes/n009/bmc-login"),
  fails(apiAs("operator", "GET /api/v1/nodes/n009/bmc-login")),
  cli("bmc setup n009 --dry-run --json"),
  apiAs("admin", "POST /api/v1/bmc-setups", { range: "n009", dryRun: true }),
];

const rackCheck: Step[] = [
  shapeOnly(apiAs("operator", "POST /api/v1/rack-check", { range: "n009", speedTests: false })),
  ...["/rack-check", "/rack-check.csv"].map((path): Step => ({ kind: "page", path, token: "{{viewer}}" })),
];

const bugReport: Step[] = [
  shapeOnly(apiAs("admin", "GET /api/v1/nodes/n009/bmc-recording")),
  shapeOnly(cli("bugreport report.zip --nodes n009 --bmc n009 --json")),
  fails(cli("bugreport report.zip")),
  fails(cli("bugreport --switch missing --dry-run")),
];

const hardware: Step[] = [
  cli("health accept n006 --dry-run --json"),
  cli(`tpm enroll n008 --fingerprint ecc:${"7c".repeat(32)} --dry-run --json`),
  cli("tpm enroll n007 --forget --json"),
];

export const rack: Step[] = [
  ...restoreRack,
  ...withoutHead,
  write({ "provision.yaml": withoutSwitches }),
  start(),
  ...bootUp(9, secondCredential),
  node(9, "POST /report", secondCredential, rackReport),
  node(9, "POST /task", secondCredential, taskRequest),
  ...bmcs,
  ...rackCheck,
  ...hardware,
  cli("exec --no-stdin --dry-run --json n009 uname -r"),
  apiAs("viewer", "GET /metrics"),
  ...bugReport,
  ...discovery,
];
