/** Creates the state that is archived: every kind of stored value, written by the release itself. */
import { createHash, createPublicKey } from "node:crypto";
import type { Json, Step } from "../fixtures.ts";
import { httpPort, root, socket } from "../sandbox/layout.ts";
import { featureFiles, featureKeys, installFeatures, storeFeatures, testPem } from "./setup-features.ts";
import { gpus, mixedVersions, storeOperations } from "./setup-operations.ts";
import { boot, change, cli, node, start, stop, write } from "./steps.ts";

/** This key lacks three bytes. A configuration may have it, but `init` refuses it. */
export const authorizedKey =
  "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHRlc3Qta2V5LXRlc3Qta2V5LXRlc3Qta2V5LTAw admin@test";
export const wholeKey = authorizedKey.replace(" admin", "AAAA admin");

/** Leaves the optional features off. Many recorded steps contain this text, so add new keys to `fullConfiguration`. */
export const configuration = `interface: eth0
address: 10.77.0.1
subnet: 10.77.0.0/24
dhcp: { mode: server, probe: "off", broadcast: always }
pool: [10.77.0.200-10.77.0.201, 10.77.0.210-10.77.0.210]
leaseSeconds: 7200
domain: rack.test
router: 10.77.0.254
dns: [10.77.0.253, 10.77.0.252]
networks:
  - subnet: 10.77.2.0/24
    wire: rack2
    pool: 10.77.2.200-10.77.2.209
    router: 10.77.2.1
    dns: [10.77.2.253]
    domain: rack2.test
    leaseSeconds: 86400
    options: { ntp-servers: 10.77.2.1 }
options: { ntp-servers: [10.77.0.1, 10.77.0.2], interface-mtu: 1400 }
authoritative: true
ipv6: { address: "fd77::1", dns: ["fd77::53"] }
unknownMachines: wait
image: base
images:
  busybox: { schedule: "0 3 29 2 *", tag: nightly, keep: 2, update: true, timeoutMinutes: 60 }
imageMaxAgeDays: 0
imageStore: ${root}/images
stateDirectory: ${root}/state
socket: ${socket}
sharedDirectory: ${root}/shared
loader: ipxe
loaderDirectory: ${root}/loaders
raspberryPiDirectory: ${root}/raspberry-pi
authorizedKeys: [${authorizedKey}]
kernelArguments: [site=1]
templates: ${root}/templates
boot: { concurrent: 32, cacheMebibytes: 16 }
nfs: { backend: none }
tftp: { singlePort: true }
cluster: { users: 2000-3000, rootJobs: true, agent: true }
ports: { dhcp: 67, bootServer: 4012, tftp: 6969, http: ${httpPort}, nfs: 2050 }
`;

/** The configuration of the stored state. */
export const fullConfiguration = `${configuration}${featureKeys}`;

/** Saves the agent's start in suites that do not use it. */
export const disableAgent = write({ "provision.yaml": configuration.replace("agent: true", "agent: false") });

/** The stored set-up of Slurm has no controller, which makes `status` and `doctor` fail. */
export const disableSlurm = cli("slurm disable --discard-jobs --keep-packages --root system");

/** Uses every template variable. */
const template = `node {{node.name}} {{node.ip}} {{#each node.macs}}{{this}} {{/each}}{{#each node.groups}}{{this}} {{/each}}
head {{head.name}} {{head.address}} {{head.url}}
domain {{domain}} {{#each dns}}{{this}} {{/each}}
shared {{shared.source}} {{shared.target}} {{shared.options}}
settings {{settings.root}} {{settings.bonds.bond0.mode}}
machine {{node.machineId}}
{{#each nodes}}
peer {{name}} {{ip}} {{hostKey}} {{#each addresses}}{{name}}={{ip}} {{/each}}
{{/each}}
`;

export const versions = [
  "20260101-aaaaaaaa",
  "20260102-bbbbbbbb",
  "20260103-cccccccc",
  "20260104-dddddddd",
] as const;

/** Building an image takes minutes and a mirror, so these are stand-ins with a complete manifest. */
function imageFiles(name: string, version: string, index: number, more: object = {}): [string, string][] {
  const manifest = {
    name,
    version,
    architecture: "amd64",
    suite: "trixie",
    ...(index === 0 ? {} : { source: "tar /srv/node.tar.zst", squashfsBytes: 8 }),
    kernelVersion: `6.12.${index}-amd64`,
    kernelArguments: ["console=ttyS0", `build=${index}`],
    builtAtMs: Date.UTC(2026, 0, index + 1),
    inputsDigest: version.slice(-8).repeat(8),
    rootDigest: "1".repeat(64),
    bytes: 1000 + index,
    node: { sha256: "2".repeat(64), version: "v26.0.0" },
    initrdFeatures: ["tls"],
    packages: { bash: "5.2.37-2" },
    ...more,
  };
  const files = {
    "manifest.json": JSON.stringify(manifest),
    vmlinuz: `kernel ${version}`,
    "initrd.img": `initrd ${version}`,
    // A derived image needs these programs in its base.
    "rootfs/usr/bin/apt-get": "",
    "rootfs/usr/bin/dracut": "",
    ...(index === 0 ? {} : { "rootfs.squashfs": "squashfs" }),
  };
  return Object.entries(files).map(([file, text]) => [`images/${name}/${version}/${file}`, text]);
}

const slurmPackages = ["munge", "slurm-client", "slurmctld", "slurmd"];

const slurmPrograms = ["sbin/munged", "bin/scontrol", "sbin/slurmctld", "sbin/slurmd"];

/** The manifest fields of an image that was derived from `base`. */
const derivedImage = {
  formatVersion: 1,
  additions: { from: "base", packages: slurmPackages },
  packages: Object.fromEntries(slurmPackages.map((name) => [name, "24.11.5-4"])),
};

/** Returns the files of a version of the image `work`, in which Slurm's programs are empty files. */
export function slurmImageFiles(version: string): [string, string][] {
  return [
    ...imageFiles("work", version, 1, derivedImage),
    ...slurmPrograms.map((path): [string, string] => [`images/work/${version}/rootfs/usr/${path}`, ""]),
  ];
}

/** Has every setting that `featureClusterFile` lacks. */
export const clusterFile = `version: 1
groups:
  rack:
    kernelArguments: [rack=1]
    options: { tzdb-timezone: Europe/Vienna }
    settings:
      root: nfs
      network: { renderer: networkd }
      interfaces:
        lan0: { card: onboard, port: 1 }
        lan1: { card: onboard, port: 2 }
        zn0: { card: znyx, port: 1 }
        zn1: { card: znyx, port: 2 }
        ib0:
          pci: "0000:02:04.0"
          mtu: 9000
          addresses: [none]
      bonds:
        bond0:
          pairs: [[lan0, lan1], [zn0, zn1]]
          mode: active-backup
          options: { arp_interval: 500, arp_ip_target: [10.77.0.1], primary: lan0 }
          addresses: [dhcp]
          mtu: 1500
      services: { ssh.service: "on", cron.service: "off" }
  storage:
    groups: [rack]
    image: base:canary
    loader: ipxe
    settings:
      disks:
        scsi: { bus: scsi, size: 17GB-19GB, count: 3, rotational: true, model: "ST318*" }
        spare: { serial: SPARE1 }
        fast: { path: "pci-0000:00:05.0-nvme-*" }
      arrays:
        data: { level: 5, disks: [scsi], size: rest, spares: [spare], chunk: 64KiB, scrub: "0 4 * * 0" }
      filesystems:
        /data: { on: { array: data }, type: ext4, label: data, options: [noatime], mode: "0755" }
        /scratch: { on: { disk: fast }, type: xfs, scratch: true }
nodes:
  n001:
    macs: ["52:54:00:00:00:01", "52:54:00:00:01:01", "52:54:00:00:02:01", "52:54:00:00:03:01", "52:54:00:00:04:01"]
    ip: 10.77.0.11
    uuid: 4c4c4544-0000-1000-8000-000000000001
    clientIds: ["text:n001-id", "01:52:54:00:00:00:01"]
    relayPort: sw1/ge-0/0/1
    groups: [storage]
    image: base@${versions[1]}
    loader: ipxe
    kernelArguments: [quiet, node=1]
    options: { "224": "text:rack 7", domain-search: "a.test,b.test", classless-routes: 10.9.0.0/16 by 10.77.0.253 }
    settings:
      interfaces:
        aux0: { mac: "52:54:00:00:02:01" }
        aux1: { mac: "52:54:00:00:03:01" }
        aux2:
          mac: "52:54:00:00:04:01"
          addresses: [10.5.0.1/24]
          routes: [{ to: 10.8.0.0/16, via: 10.5.0.254, metric: 5 }]
      bonds:
        bond1: { ports: [aux0, aux1], mode: 802.3ad, lacpFallback: false }
      vlans:
        bond1.100: { parent: bond1, id: 100, mtu: 1400 }
      bridges:
        br0: { ports: [bond1.100], stp: true, addresses: [10.6.0.1/24] }
      files:
        /etc/motd: { template: motd, mode: "0640", owner: "root:adm" }
        /etc/token: { content: "s3cret \\t\\r\\n \\"quoted\\" \\\\ ü 🔑 trailing  ", secret: true }
  n[002-003]: { macs: ["52:54:00:00:00:02+"], ip: 10.77.0.12+, groups: [storage] }
`;

export const credential = (id: number): string => `test-credential-of-node-${id}`;

export const digestOf = (text: string): Json => ({
  credentialDigest: createHash("sha256").update(text).digest("hex"),
});

export const publicKey = createPublicKey(testPem).export({ type: "spki", format: "pem" });

export const shortReport = {
  uptimeSeconds: 120,
  load: { average: [0.5, 0.25, 0.125], runnable: 2, memoryAvailableBytes: 400_000_000, cpuBusy: 0.5 },
};

const disk = (name: string) => ({
  name,
  bytes: 18e9,
  serial: `SN-${name}`,
  path: `pci-0000:00:04.0-${name}`,
});

/** Has every field of a report. */
export const fullReport = {
  ...shortReport,
  hardware: {
    cpu: { model: "Test CPU", sockets: 1, cores: 2, threads: 4, mhz: 2600 },
    memoryBytes: 512_000_000,
    nics: [
      {
        name: "lan0",
        mac: "52:54:00:00:00:01",
        driver: "e1000",
        pciAddress: "0000:00:03.0",
        pciId: "8086:100e",
        pciSubsystemId: "1af4:1100",
        port: 0,
        linkUp: true,
        speedMbps: 1000,
      },
    ],
    disks: ["sda", "sdb"].map((name) => Object.assign(disk(name), { model: "ST318", rotational: true })),
    kernel: "6.12.1-amd64",
    uuid: "4c4c4544-0000-1000-8000-000000000001",
    vendor: "Test vendor",
    product: "Test product",
    firmware: "uefi",
  },
  bonds: [
    {
      name: "bond0",
      mode: "active-backup",
      active: "lan0",
      up: true,
      ports: [
        { name: "lan0", up: true, failures: 0 },
        { name: "lan1", up: false, failures: 1 },
      ],
      failovers: 1,
    },
  ],
  missingPorts: ["ib0"],
  storage: {
    arrays: [
      {
        name: "data",
        level: 5,
        state: "rebuilding",
        devices: 3,
        working: 2,
        bytes: 36e9,
        percent: 40,
        created: false,
      },
    ],
    filesystems: [{ target: "/data", on: "data", type: "ext4", mounted: true }],
    refusals: [{ subject: "disk sdb", reason: "not blank" }],
    disks: ["sda", "sdb"].map((name) => Object.assign(disk(name), { content: "ext4" })),
    done: ["assembled data"],
  },
  jobs: { guests: 0, drained: false },
};

export const reportWith = (cards: Json[]): Json => ({
  ...fullReport,
  hardware: { ...fullReport.hardware, gpus: cards },
});

const hex = (text: string): string => Buffer.from(text).toString("hex");

/** The options of UEFI PXE firmware. */
export const pxeOptions = { 60: hex("PXEClient:Arch:00007:UNDI:003016"), 93: "0007" };

/** Takes a node from its boot script to `up`, before its first report. */
export function bootUp(id: number, secret = credential(id)): Step[] {
  const token = `{{n00${id}.token}}`;
  return [
    boot(id),
    node(id, "POST /phase", token, { phase: "starting", message: "network is up", uptimeSeconds: 3 }),
    node(id, "POST /phase", token, { phase: "root", uptimeSeconds: 5 }),
    node(id, "POST /credential", token, digestOf(secret)),
    node(id, "POST /phase", secret, { phase: "up", uptimeSeconds: 9 }),
  ];
}

/** Takes a node from its boot script to its first report and its certificate. */
export function bringUp(id: number, secret = credential(id)): Step[] {
  return [
    ...bootUp(id, secret),
    node(id, "POST /report", secret, fullReport),
    node(id, "POST /certificate", secret, { publicKey }),
  ];
}

export const setup: Step[] = [
  write({
    "provision.yaml": fullConfiguration,
    "cluster.yaml": clusterFile,
    "templates/motd.hbs": template,
    "loaders/undionly.kpxe": "BIOS loader",
    "loaders/snponly.efi": "UEFI loader",
    "raspberry-pi/bootcode.bin": "Raspberry Pi loader",
    "shared/placeholder": "",
    "key.txt": "first secret\n",
    ...Object.fromEntries(versions.flatMap((version, index) => imageFiles("base", version, index))),
    ...Object.fromEntries(slurmImageFiles(versions[1])),
    ...Object.fromEntries(
      mixedVersions.flatMap(({ version, fields }) => imageFiles("mixed", version, 1, fields)),
    ),
    ...featureFiles,
  }),
  // The tag history: current is 0, 1, 2, then back to 1; canary is 2; old was removed.
  ...versions.slice(0, 3).map((version) => cli(`promote-image base@${version} --json`)),
  start(),
  cli("rollback-image base --json"),
  cli(`promote-image base@${versions[2]} --tag canary --json`),
  cli(`promote-image base@${versions[0]} --tag old --json`),
  cli("remove-image base:old --json"),
  cli(`promote-image work@${versions[1]} --json`),

  // The history: changes 1 to 8.
  change(cli("apply cluster.yaml --yes --json")),
  change(cli("add-group edge --loader grub --setting root=ram --setting network.renderer=ifupdown --json")),
  change(
    cli(
      "add-node gone --mac 52:54:00:00:00:04 --ip 10.77.0.14 --setting files./etc/key.content=@key.txt --setting files./etc/key.secret=true --json",
    ),
  ),
  change(cli("add-node far --relay-port sw2/7 --ip 10.77.2.11 --group edge --json")),
  change(cli("set-node n003 --setting filesystems./scratch=null --setting services.cron.service=on --json")),
  change(cli("set-node far --rename remote --json")),
  change(cli("remove-node gone --json")),
  change(cli("set-group rack --kernel-argument rack=2 --json")),

  // Leases: reserved, from the pool, and through a relay.
  { kind: "dhcp", mac: "52:54:00:00:00:01", options: pxeOptions },
  {
    kind: "dhcp",
    mac: "52:54:00:ff:00:01",
    address: "10.77.0.200",
    options: { 12: hex("laptop"), 61: "00aabbcc" },
  },
  {
    kind: "dhcp",
    mac: "52:54:00:ff:00:02",
    address: "10.77.0.210",
    options: { ...pxeOptions, 97: `00${"ab".repeat(16)}` },
  },
  { kind: "dhcp", mac: "52:54:00:ff:00:03", address: "10.77.2.205", relay: true },
  {
    kind: "dhcp",
    mac: "52:54:00:ff:00:04",
    relay: true,
    options: { 82: `0101${hex("7")}0203${hex("sw2")}` },
  },

  // n001 is up and has a pending wipe order. n002 is booting with a wipe order. n003 failed to boot.
  ...bringUp(1),
  cli("wipe-disks n001 --disk sdb --yes --json"),
  ...bringUp(2),
  cli("wipe-disks n002 --all --yes --json"),
  boot(2),
  boot(3),
  node(3, "POST /phase", "{{n003.token}}", { phase: "failed", message: "cannot mount the root" }),

  cli("limit n001 2 --json"),
  cli("reboot n001 --no-wait --json"),
  cli("drain n002 --now --no-wait --json"),
  cli("block n003 --json"),

  ...storeFeatures,
  ...bringUp(6),
  node(6, "POST /report", credential(6), reportWith(gpus)),
  cli("health accept n006 --json"),
  ...storeOperations,
  stop,
  ...installFeatures,
];
