/** The part of the archived state that rack.ts reads: a serial number, a BMC account, incidents, a crash, a backup and an image file. */
import type { Step } from "../fixtures.ts";
import { bmcPort, managementAddress, root, secondBmcAddress } from "../sandbox/layout.ts";
import { bootUp, credential, fullConfiguration, fullReport, shortReport, versions } from "./setup.ts";
import { api, change, cli, node, polls, start, stop, write } from "./steps.ts";

/** No step downloads from these mirrors. The switch is the driver, which has no SNMP agent. */
const rackKeys = `management: { interface: eth1, address: ${managementAddress}, subnet: 10.78.0.0/24, pool: 10.78.0.200-10.78.0.210, router: 10.78.0.254 }
switches:
  sw1: { address: 10.77.0.2, port: 1161, credentials: ${root}/snmp.yaml, maxMacs: 8, vlans: [10], portNumbers: bridge }
mirrors:
  debian: http://mirror.test/debian
  debianSecurity: http://mirror.test/debian-security
  ubuntu: http://mirror.test/ubuntu
  ubuntuPorts: http://mirror.test/ubuntu-ports
  rocky: http://mirror.test/rocky
  alma: http://mirror.test/alma
  epel: http://mirror.test/epel
  npm: http://mirror.test/npm
  registries: { docker.io: "mirror.test:5000/hub" }
  keyring: ${root}/images.d/site/vendor.asc
  credentialsFile: ${root}/mirror-logins
nfs: { leaseSeconds: 120 }
smallInitrds: true
recovery: { limits: true, reboot: true, netconsole: true, powerCycle: true, drain: true }
`;

const withoutAgent = fullConfiguration.replace("agent: true", "agent: false");

export const rackConfiguration = withoutAgent + rackKeys;

/** Without a switch, no request waits for an SNMP timeout. */
export const withoutSwitches = rackConfiguration.replace(/^switches:\n.*\n/m, "");

const rackClusterFile = `version: 1
nodes:
  n009:
    macs: ["52:54:00:00:00:09"]
    ip: 10.77.0.19
    serial: 7XK4Q93
    settings:
      machineKind: compute
      network: { renderer: networkd }
      files:
        /etc/key: { template: shared-type }
      bmc: { driver: redfish, address: ${secondBmcAddress}, port: ${bmcPort}, configure: true, prefixLength: 24, gateway: 10.77.0.254, vlan: 7, channel: 1 }
      limits: { enabled: true, reservedMemory: 256MiB, processes: 500, tmp: 10%, varTmp: 64MiB, shm: 20%, removeFiles: false, keepFilesSeconds: 60 }
      recovery:
        reboot: true
        panicSeconds: 5
        watchdog: software
        watchdogSeconds: 90
        netconsole: true
        powerCycle: true
        silentSeconds: 86400
        bootSeconds: 86400
        attempts: 2
        maxSilent: 2
        maxTogether: 2
        drain: true
        crashes: 1
        crashWindowSeconds: 86400
        stableSeconds: 86400
`;

export const rackReport = {
  ...shortReport,
  hardware: {
    ...fullReport.hardware,
    nics: fullReport.hardware.nics.map((nic) => ({ ...nic, mac: "52:54:00:00:00:09" })),
    uuid: "4c4c4544-0000-1000-8000-000000000009",
    serial: "7XK4Q93",
    biosVersion: "2.1",
    bmcVersion: "7.0",
    memoryModules: [{ slot: "A1", bytes: 512_000_000, speedMts: 3200, part: "M393", serial: "0123" }],
    watchdogs: ["softdog 90 s"],
    identifiers: { cpus: [], devices: ["pci:v00008086d0000100Esv00001AF4sd00001100bc02sc00i00"] },
  },
};

export const taskRequest = { kinds: ["bmc"] };

export const incidents = {
  id: "0b0e7f0c-5c3a-4c57-9d0e-3f6f1f6d2a11",
  incidents: [
    { kind: "panic", message: "Fatal exception", count: 1, ageSeconds: 0, endedBoot: true },
    { kind: "oom", message: "killed simulate", count: 3, ageSeconds: 0 },
  ],
};

export const setupRack: Step[] = [
  {
    kind: "write",
    files: { "snmp.yaml": "community: test\n", "mirror-logins": "https://user:secret@mirror.test\n" },
    secret: true,
  },
  write({
    "provision.yaml": withoutSwitches,
    "rack.yaml": rackClusterFile,
    "templates/shared-type.hbs": "{{shared.type}}\n",
  }),
  start(),
  change(cli("apply rack.yaml --merge --yes --json")),

  // The node fails and boots again without a shutdown, which counts as a crash.
  ...bootUp(9, "first-credential"),
  node(9, "POST /phase", "first-credential", { phase: "failed", message: "the root is gone" }),
  ...bootUp(9),
  node(9, "POST /incidents", credential(9), incidents),
  { kind: "connect-bmc" },
  node(9, "POST /report", credential(9), rackReport),

  // The node sets up its BMC, and the head logs in with the new password.
  { kind: "bmc", file: "test.pem" },
  { ...polls(node(9, "POST /task", credential(9), taskRequest)), save: { task: "id" } },
  node(9, "POST /task-result", credential(9), { id: "{{task}}", mac: "52:54:00:bb:00:09" }),
  polls(api("GET /api/v1/nodes/n009/bmc-login")),
  node(9, "POST /phase", credential(9), { phase: "stopping" }),
  stop,

  // The backup would otherwise copy the compiled programs, which are below the configuration's directory here.
  { kind: "remove", files: ["run"] },
  write({ "provision.yaml": rackConfiguration }),
  cli("backup rack.db --json"),
  write({ "provision.yaml": fullConfiguration }),
  // In the other suites, a timer would decide whether the status already lists the setup of this node's BMC.
  cli("remove-node n009 --json"),
  cli(`export-image work@${versions[1]} work.image --json`),
];
