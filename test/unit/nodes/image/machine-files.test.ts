import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { test } from "node:test";
import { remainingSecrets, removeMachineFiles } from "../../../../server/nodes/image/adapt/machine-files.ts";
import { emptyTree } from "../../../support/images/fake-system.ts";

const key = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" });

const generated = [
  "/etc/ssh/ssh_host_rsa_key",
  "/etc/dropbear/dropbear_ed25519_host_key",
  "/etc/munge/munge.key",
  "/var/lib/dkms/mok.key",
  "/var/lib/shim-signed/mok/MOK.priv",
  "/etc/nvme/hostnqn",
  "/etc/iscsi/initiatorname.iscsi",
  "/etc/hostid",
  "/root/.bash_history",
];

const configured = [
  "/etc/krb5.keytab",
  "/etc/slurm/jwt_hs256.key",
  "/home/ada/.ssh/id_ed25519",
  "/etc/systemd/network/10-eth0.network",
  "/etc/NetworkManager/system-connections/eno1.nmconnection",
  "/etc/sysconfig/network-scripts/ifcfg-eno1",
  "/etc/netplan/50-cloud-init.yaml",
  "/etc/udev/rules.d/70-persistent-net.rules",
  "/swap.img",
];

test("a source loses its keys, identifiers and network files, and the notes name each", (t) => {
  const tree = emptyTree(t);
  const rewritten = ["/etc/fstab", "/etc/network/interfaces"];
  for (const file of [...generated, ...configured, ...rewritten]) tree.write(file, "secret\n");
  tree.write("/var/lib/site/\u001B[2Jagent.pem", key);
  const notes = removeMachineFiles(tree, "source").join("\n");
  for (const file of [...generated, ...configured, ...rewritten]) assert.ok(notes.includes(file), file);
  assert.deepEqual(tree.filesBelow("/"), rewritten);
  assert.doesNotMatch(rewritten.map((file) => tree.text(file)).join(), /secret/);
  assert.ok(notes.includes("agent.pem") && !notes.includes("\u001B"));
  assert.deepEqual(removeMachineFiles(tree, "source"), []);
});

test("every version loses what packages generate, and keeps what its definition has added", (t) => {
  const tree = emptyTree(t);
  for (const file of [...generated, ...configured, "/etc/shadow-"]) tree.write(file, "secret\n");
  const notes = removeMachineFiles(tree, "version").join("\n");
  for (const file of generated) assert.ok(notes.includes(file), file);
  assert.deepEqual(tree.filesBelow("/"), configured.toSorted());
});

test("Debian's iSCSI initiator is set to generate a name", (t) => {
  const tree = emptyTree(t);
  tree.write("/etc/debian_version", "13.0\n");
  tree.write("/etc/iscsi/initiatorname.iscsi", "InitiatorName=iqn.1993-08.org.debian:01:0f\n");
  removeMachineFiles(tree, "version");
  assert.equal(tree.text("/etc/iscsi/initiatorname.iscsi"), "GenerateName=yes\n");
  assert.deepEqual(removeMachineFiles(tree, "version"), []);
});

test("files that describe no machine stay", (t) => {
  const tree = emptyTree(t);
  tree.write("/etc/fstab", "# UNCONFIGURED\n");
  tree.write("/etc/sysconfig/network-scripts/ifcfg-lo", "DEVICE=lo\n");
  tree.link("/etc/systemd/network/99-default.link", "/dev/null");
  tree.write("/root/parser.py", `EXAMPLE = """\n${key}"""\n`);
  tree.write("/etc/ssl/certs/site.pem", "-----BEGIN CERTIFICATE-----\n");
  tree.write("/etc/pam.d/passwd", "password required pam_unix.so\n");
  const before = tree.filesBelow("/");
  assert.deepEqual([removeMachineFiles(tree, "source"), remainingSecrets(tree)], [[], []]);
  assert.deepEqual(tree.filesBelow("/"), before);
});

test("the secrets that remain are named", (t) => {
  const tree = emptyTree(t);
  tree.write("/opt/vendor/server.key", key);
  tree.write("/etc/sssd/sssd.conf", "[domain/site]\nldap_default_authtok = plum\n");
  tree.write("/etc/shadow", "root:*:1::\nada:$6$hers:1::\nbin:!:1::\n");
  assert.deepEqual(removeMachineFiles(tree, "source"), []);
  assert.deepEqual(remainingSecrets(tree), [
    "every machine on the node network can read the keys or passwords in /etc/sssd/sssd.conf, /opt/vendor/server.key",
    "every machine on the node network can read the password hashes of ada",
  ]);
});
