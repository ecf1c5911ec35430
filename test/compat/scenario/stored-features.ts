/** Reads and uses what setup-features.ts stored. */
import type { Step } from "../fixtures.ts";
import { etc } from "../sandbox/layout.ts";
import { readConsole } from "./setup-features.ts";
import { credential, shortReport } from "./setup.ts";
import {
  api,
  apiAs,
  boot,
  cli,
  fails,
  journal,
  node,
  read,
  shapeOnly,
  start,
  withText,
  write,
} from "./steps.ts";

const update = (id: number): Step => ({
  kind: "update",
  from: `10.77.0.${10 + id}`,
  id,
  bearer: credential(id),
  keyFile: "test.pem",
});

/** Shows the data that only the database holds. `stored-state` exports the inventory. */
const database: Step[] = [
  cli("list-tokens --json"),
  ...(["viewer", "operator", "admin"] as const).map((role) => apiAs(role, "GET /api/v1/caller")),
  api("GET /api/v1/job-rules"),
  api("GET /api/v1/history?limit=4"),
  // The update has the accounts and the node's files.
  update(6),
  // The console prints the BMC's settings.
  ...readConsole,
];

export const storedFeatures: Step[] = [
  cli("list-services --json"),
  fails(cli("slurm status --json")),
  cli("list-images --json"),
  cli("build-image site --dry-run --json"),
  // Only a package that the manifest lists as added can be removed.
  cli("build-image work --remove-package munge --dry-run --json"),
  fails(cli("build-image work --remove-package bash --dry-run")),

  cli("uninstall --root system --json"),
  { kind: "list", directory: "system" },
  read("system/usr/local/bin/mon"),
  read("system/etc/group"),

  start(),
  withText(cli("console n006 --log")),
  ...database,
  node(6, "POST /report", credential(6), shortReport),
  { kind: "dhcp", mac: "52:54:00:bb:00:08" },

  // The stored fingerprint admits only the certificate that the release saw. The other one is first, or it could be learnt again.
  { kind: "bmc", file: "other.pem" },
  fails(cli("power status n007 --json")),
  { kind: "bmc", file: "test.pem" },
  cli("power status n007 --json"),

  // The node's token is still valid, and the head replies with the stored cursor.
  cli("logs n001 --json"),
  journal(1, "b", ["after the upgrade"]),
  api("GET /api/v1/logs?range=n001&limit=2"),
];

/** While the account source is damaged, nodes get the accounts that the release cached. An earlier start would rewrite the cache. */
export const storedAccounts: Step[] = [write({ [`${etc}/passwd`]: "" }), start(), boot(3)];

/** Restores the backup on a head that has lost its configuration, its templates and its database. */
export const storedBackup: Step[] = [
  cli("list-backups head.db --json"),
  { kind: "remove", files: ["provision.yaml", "templates", "state/provision.db"] },
  cli("restore head.db --dry-run --json"),
  cli("restore head.db --json"),
  cli("export --secrets --json"),
  start(),
  ...database,
  fails(cli("restore head.db")),
  shapeOnly(cli("backup --json")),
];
