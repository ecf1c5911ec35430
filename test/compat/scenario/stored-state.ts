/** Opens the archived state and reads, uses and rolls back every kind of stored value. */
import type { Step } from "../fixtures.ts";
import { bringUp, credential, digestOf, publicKey, pxeOptions, shortReport, versions } from "./setup.ts";
import { api, boot, change, cli, fails, node, start, stop } from "./steps.ts";

const wipeRequest = { id: "{{n002.wipe}}", nonce: "0123456789abcdef" };

export const storedState: Step[] = [
  // Without a head, commands open the store themselves.
  cli("export --secrets --json"),
  cli("list-leases --json"),
  fails(cli("status --json")),

  start(),
  api("GET /api/v1/status"),
  api("GET /api/v1/check"),
  api("GET /api/v1/nodes"),
  api("GET /api/v1/groups"),
  api("GET /api/v1/origins?range=n003"),
  api("GET /api/v1/job-rules"),
  api("GET /api/v1/leases"),
  api("GET /api/v1/discovered"),
  api("GET /api/v1/images"),
  api("GET /api/v1/history"),
  api("GET /api/v1/events?limit=1000"),
  api("GET /api/v1/why/n003"),
  api("GET /api/v1/nodes/n001/render"),
  api("GET /api/v1/cluster?secrets=true"),
  cli("plan cluster.yaml --json"),

  // A new client that requests a leased address gets the only free one. Lease holders keep theirs.
  { kind: "dhcp", mac: "52:54:00:ff:00:09", address: "10.77.0.210" },
  {
    kind: "dhcp",
    mac: "52:54:00:ff:00:01",
    address: "10.77.0.200",
    renew: true,
    options: { 61: "00aabbcc" },
  },
  { kind: "dhcp", mac: "52:54:00:ff:00:02", options: pxeOptions },
  { kind: "dhcp", mac: "52:54:00:ff:00:03", relay: true },
  { kind: "dhcp", mac: "52:54:00:00:01:01" },

  // n001 is still running, with the credential and the key that the release accepted.
  node(1, "POST /report", credential(1), {
    ...shortReport,
    jobs: { guests: 1, drained: true, reboot: { jobsLeft: 1, fault: "busy" } },
  }),
  node(1, "GET /members", credential(1)),
  node(1, "POST /certificate", credential(1), { publicKey }),
  fails(node(1, "POST /certificate", credential(1), { publicKey: "another key" })),
  fails(node(1, "POST /credential", "{{n001.token}}", digestOf("another credential"))),
  fails(node(1, "POST /report", credential(2), shortReport)),
  fails(node(1, "POST /report", credential(1), { uptimeSeconds: -1 })),
  fails(node(1, "POST /phase", credential(1), { phase: "unknown" })),
  fails(node(1, "GET /members", "wrong")),
  node(1, "POST /phase", credential(1), { phase: "stopping" }),

  // n002 continues the boot that the release started, and uses its wipe order once.
  node(2, "POST /phase", "{{n002.token}}", { phase: "root" }),
  node(2, "POST /wipe", "{{n002.token}}", wipeRequest),
  fails(node(2, "POST /wipe", "{{n002.token}}", { ...wipeRequest, nonce: "fedcba9876543210" })),
  node(2, "POST /credential", "{{n002.token}}", digestOf("second-credential")),
  node(2, "POST /report", "second-credential", shortReport),

  // A new boot of n001 receives the stored secrets and the pending wipe order.
  ...bringUp(1, "third-credential"),
  boot(3),

  // The tag history leads back to the first version.
  cli("rollback-image base --json"),
  fails(cli("rollback-image base --json")),
  cli(`promote-image base@${versions[1]} --json`),

  // The removed node returns with its host key, machine ID and secret.
  node(6, "POST /phase", credential(6), { phase: "stopping" }),
  change(cli("rollback 4 --yes --json")),
  cli("export --secrets --json"),
  change(cli("rollback 0 --yes --force --json")),
  change(cli("rollback 8 --yes --json")),
  stop,
  cli("export --secrets --json"),
];
