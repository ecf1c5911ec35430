import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { timeLimit } from "../support/general/time-limit.ts";

// n002 is the file server, with the kernel's NFS server. n001 mounts from it. The Kerberos KDC runs beside the lab's head.

const { lab, on, paths, eventsOf, waitForPhase } = bootLab();
const directory = mkdtempSync(join(tmpdir(), "provision-kdc-"));
const stopKdc = new AbortController();
after(async () => {
  stopKdc.abort();
  await lab("down");
  rmSync(directory, { recursive: true });
});

const kerberosConfig = `[libdefaults]
default_realm = LAB.TEST
rdns = false
[realms]
LAB.TEST = {
  kdc = 10.77.0.1
  database_name = ${directory}/principal
  key_stash_file = ${directory}/stash
}
`;
const configFile = join(directory, "krb5.conf");
const kerberos = execa({ env: { KRB5_CONFIG: configFile, KRB5_KDC_PROFILE: configFile } });

/** Creates the principal of a node, and returns its entry in the cluster file. */
async function describeNode(number: number, settings: object = {}): Promise<object> {
  const keytab = join(directory, `${number}.keytab`);
  await kerberos`kadmin.local addprinc -randkey nfs/n00${number}.lab.lan`;
  await kerberos`kadmin.local ktadd -k ${keytab} nfs/n00${number}.lab.lan`;
  const files = {
    "/etc/krb5.conf": { content: kerberosConfig },
    "/etc/krb5.keytab": { content: { base64: readFileSync(keytab, "base64") }, secret: true },
  };
  return {
    macs: [`52:54:00:77:00:0${number}`],
    ip: `10.77.0.1${number}`,
    // An emulated lab blacklists the module for Kerberos, and the last such argument counts.
    kernelArguments: ["module_blacklist=kvm_amd,kvm,ata_piix,ahci,floppy,psmouse"],
    settings: { files, ...settings },
  };
}

/** Cuts the power of the client, so that it cannot release anything. */
async function resetClient(): Promise<void> {
  const boots = async (): Promise<number> =>
    (await eventsOf("n001")).filter(({ kind }) => kind === "kernel").length;
  const before = await boots();
  expectSuccess(await lab("power", "n001", "reset"), ["lab power"]);
  await eventually("n001 boots again", 300, async () => (await boots()) > before || undefined);
  await waitForPhase("n001", 600, "up");
}

const isLockedOnServer = async (): Promise<boolean> =>
  (await on("n002", 'grep -c ":$(stat -c %i /srv/old/lock) " /proc/locks || true')) !== "0";

/** The lock stays until the node is reset. */
async function lockOnClient(): Promise<void> {
  await on("n001", "setsid flock /old/lock sleep 1h </dev/null >/dev/null 2>&1 &");
  await eventually("the server has the lock", 180, async () => (await isLockedOnServer()) || undefined);
}

test("a node boots with mounts from a file server", timeLimit(3600), async () => {
  writeFileSync(configFile, kerberosConfig);
  await kerberos`kdb5_util create -s -P unused`;
  const mounts = {
    "/old": { source: "n002:/srv/old" },
    "/new": { source: "n002:/", options: ["sec=krb5p"] },
  };
  const nodes = { n001: await describeNode(1, { mounts }), n002: await describeNode(2) };
  const cluster = join(directory, "cluster.yaml");
  writeFileSync(cluster, JSON.stringify({ version: 1, nodes }));
  // n001 is up only once n002 serves its mounts.
  expectSuccess(await lab("up", cluster, "--no-wait", "--image-store", imageStore), ["lab up"]);
  void kerberos({ cancelSignal: stopKdc.signal, reject: false })`ip netns exec ${paths.namespace} krb5kdc -n`;
  await waitForPhase("n002", 900, "up");
  // /srv/old is outside of the NFSv4 root, so a client that asks for no version has to fall back to 3.
  await on(
    "n002",
    `set -e; mkdir -p /srv/old /srv/new; mount -t tmpfs old /srv/old; mount -t tmpfs new /srv/new; touch /srv/old/lock
    echo '/srv/old *(rw,no_root_squash,no_subtree_check,fsid=1)' >/etc/exports
    echo '/srv/new *(rw,no_root_squash,no_subtree_check,fsid=0,sec=krb5p)' >>/etc/exports
    echo secret >/srv/new/file
    printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >>/etc/nfs.conf
    systemctl unmask rpcbind.service rpcbind.socket auth-rpcgss-module.service
    systemctl start rpc-svcgssd.service nfs-server.service`,
  );
  await waitForPhase("n001", 600, "up");
});

test("it mounts with NFSv3, and the server sees its lock", timeLimit(600), async () => {
  assert.match(await on("n001", "grep ' /old ' /proc/mounts"), / nfs .*vers=3,.*local_lock=none/);
  assert.equal(await isLockedOnServer(), false);
  await lockOnClient();
});

test("it mounts with Kerberos", async () => {
  assert.match(await on("n001", "grep ' /new ' /proc/mounts"), / nfs4 .*sec=krb5p/);
  assert.equal(await on("n001", "cat /new/file"), "secret");
});

// The second reset shows that each boot sends a new state number.
test("after each crash, the server releases the node's locks", timeLimit(3600), async () => {
  for (let crash = 1; crash <= 2; crash += 1) {
    assert.equal(await isLockedOnServer(), true);
    await resetClient();
    assert.equal(await isLockedOnServer(), false);
    assert.equal(await on("n001", "systemctl --failed --no-legend"), "");
    await lockOnClient();
  }
});
