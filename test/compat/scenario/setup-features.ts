/** The part of the archived state that belongs to optional features: tokens, BMCs, services, Slurm, logs, backups and the installation. */
import { readFileSync } from "node:fs";
import type { Step } from "../fixtures.ts";
import { apiPort, backendPort, bmcAddress, bmcPort, headAddress, root } from "../sandbox/layout.ts";
import { api, change, cli, journal } from "./steps.ts";

/** Each file has a key and a self-signed certificate for the head's address, valid from 2000 to 2199. */
export const testPem = readFileSync(new URL("test.pem", import.meta.url), "utf8");
const otherPem = readFileSync(new URL("other.pem", import.meta.url), "utf8");

export const apiUrl = `https://${headAddress}:${apiPort}`;

/** A section may be repeated with other keys. NAT and NTP are on only in the suite that checks them. */
export const featureKeys = `version: 1
networkServices: { dns: true, dnsForwarders: [10.77.0.2], dnsRecords: { login: { cname: n001 }, files: { addresses: [10.77.0.5] }, _ldap._tcp: { srv: [{ target: files, port: 389, priority: 1, weight: 2 }] } }, nat: false, ntp: false, logs: true, logMebibytes: 64 }
api:
  enabled: true
  address: 0.0.0.0
  port: ${apiPort}
  tls: { certificate: ${root}/test.pem, key: ${root}/test.pem }
  url: ${apiUrl}
exports:
  /opt: { access: ro, mountPoint: /home, required: false, rootSquash: false }
accounts: { enabled: true, extraUsers: [archiver], extraGroups: [physics], pollSeconds: 5 }
liveUpdates: true
health: { drain: false, allowDegradedBonds: true }
requireTls: false
timezone: UTC
locale: C.UTF-8
boot: { natAddresses: [10.77.0.250, 10.77.9.0/24] }
nfs: { clients: nodes }
ports: { logs: 8515 }
`;

const featureClusterFile = `version: 1
groups:
  sealed:
    settings:
      root: disk
      rootDisk: /local
      filesystems:
        /local: { on: { disk: system }, type: ext4 }
      disks:
        system: { serial: SYSTEM1 }
      slurm: { allowLogins: true }
      bmc: { driver: ipmi, address: "{name}-bmc", user: admin, password: secret, privilege: operator, kgKey: "0x0a0b" }
      tpm: { required: true, enrol: approval, fingerprint: "ecc:${"5a".repeat(32)}" }
nodes:
  n006:
    macs: ["52:54:00:00:00:06"]
    ip: 10.77.0.16
    settings:
      boot: network
      allowPlainBoot: true
      timezone: Europe/Vienna
      locale: C.UTF-8
      agentCpus: 0-1,64
      interfaces:
        lan0: { mac: "52:54:00:00:00:06" }
      infiniband:
        ib0:
          pci: "0000:05:00.0"
          port: 2
          mode: connected
          mtu: 65520
          addresses: [10.2.0.16/24]
          routes: [{ to: 10.3.0.0/16, via: 10.2.0.254 }]
      mounts:
        /data: { source: "files.test:/data", type: nfs, options: [ro], required: false }
        /home: { enabled: false }
      files:
        /etc/binary: { content: { base64: AAECAwo= }, reload: chrony.service }
      healthChecks:
        fans: { command: check-fans, intervalSeconds: 30, timeoutSeconds: 10, drain: true }
        disk-space: { limit: 99, enabled: true }
      slurm: { allowMexec: true, parameters: [Weight=10] }
      bmc: { driver: command, command: pdu, address: "pdu-{name}", port: 23, user: admin, password: "pa55 word", system: outlet6 }
  n007:
    macs: ["52:54:00:00:00:07"]
    ip: 10.77.0.17
    settings:
      boot: local
      bmc: { driver: redfish, address: ${bmcAddress}, port: ${bmcPort}, user: admin, password: secret }
  n008:
    macs: ["52:54:00:00:00:08", "52:54:00:00:01:08", "52:54:00:00:02:08"]
    ip: 10.77.0.18
    settings:
      interfaces:
        lan0: { mac: "52:54:00:00:00:08" }
        aux0: { mac: "52:54:00:00:01:08" }
        aux1: { mac: "52:54:00:00:02:08" }
      bonds:
        bond1: { ports: [aux0], addresses: [10.4.0.1/24], routes: [{ to: 10.14.0.0/16, via: 10.4.0.254 }] }
      vlans:
        lan0.5: { parent: lan0, id: 5, addresses: [10.5.0.8/24], routes: [{ to: 10.15.0.0/16, via: 10.5.0.254 }] }
      bridges:
        br0: { ports: [aux1], mtu: 1400, addresses: [10.6.0.8/24], routes: [{ to: 10.16.0.0/16, via: 10.6.0.254 }] }
      slurm: { enabled: false }
      bmc: { driver: wol, mac: "52:54:00:bb:00:08", address: 10.77.0.118, cipher: 3, firmware: bios, recordConsole: false }
`;

/** A site's power program. Its console prints the settings that it received, and then echoes its input. */
const powerProgram = `#!/bin/sh
state=${root}/power/$2.state
case $1 in
  status) cat "$state" 2>/dev/null || echo off ;;
  on | off) echo "$1" >"$state" ;;
  shutdown) echo off >"$state" ;;
  console) echo "$2 $BMC_ADDRESS $BMC_PORT $BMC_USER $BMC_PASSWORD $BMC_SYSTEM" && exec cat ;;
esac
`;

/** Has every key of a site's image definition. */
const siteImage = `from: base
components: [contrib]
packages: [gcc, make=4.4.1-2, rsync/trixie-backports, ./client.deb]
repositories:
  - { url: "https://apt.example.com/debian", suite: trixie, components: [main], key: vendor.asc }
files: tree
script: setup.sh
kernelArguments: [site=2]
dracut: { drivers: [igb] }
`;

export const featureFiles: Record<string, string> = {
  "test.pem": testPem,
  "other.pem": otherPem,
  "features.yaml": featureClusterFile,
  "power/pdu": powerProgram,
  "images.d/site/image.yaml": siteImage,
  "images.d/site/client.deb": "!<arch>\n",
  "images.d/site/vendor.asc":
    "-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nAAAA\n-----END PGP PUBLIC KEY BLOCK-----\n",
  "images.d/site/setup.sh": "#!/bin/sh\n",
  "images.d/site/tree/etc/issue": "site\n",
  // The system that `provision install --root` changes. It already has one of the files.
  "system/etc/group": "root:x:0:\n",
  "system/etc/passwd": "root:x:0:0::/root:/bin/sh\n",
  "system/usr/local/bin/mon": "the original mon\n",
};

/** Opens the console of n006 and waits for its first line. */
export const readConsole: Step[] = [
  { ...api("POST /api/v1/nodes/n006/console", { force: true }), save: { position: "next" } },
  { ...api("GET /api/v1/nodes/n006/console?after={{position}}"), save: { position: "next" } },
];

/** These steps need a running head. */
export const storeFeatures: Step[] = [
  change(cli("apply features.yaml --merge --yes --json")),
  cli(
    `add-service web --nodes n008 --port ${backendPort} --listen :8443 --check /healthz --certificate ${root}/test.pem --key ${root}/test.pem --timeout 30 --json`,
  ),
  ...["viewer", "operator", "admin"].map((role) => ({
    ...cli(`add-token ${role} --role ${role} --expires 2y --json`),
    save: { [role]: "secret" },
  })),
  // The node's image lacks Slurm, so the head does not try to start the controller.
  api("POST /api/v1/slurm/enable", { range: "n006" }),
  { kind: "bmc", file: "test.pem" },
  cli("power status n007 --json"),
  ...readConsole,
  journal(1, "a", ["first boot"]),
  journal(1, "b", ["an error", "a warning \u001b[1m ü", "a notice"]),
];

/** These steps run without a head. */
export const installFeatures: Step[] = [cli("backup head.db --json"), cli("install --root system --json")];
