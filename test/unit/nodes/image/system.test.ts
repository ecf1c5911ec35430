import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { test } from "node:test";
import {
  cleanTree,
  removeContainerUser,
  resetState,
} from "../../../../server/nodes/image/adapt/clean-tree.ts";
import { selectUnits } from "../../../../server/nodes/image/adapt/node-units.ts";
import { connectOverlay, systemOf } from "../../../../server/nodes/image/adapt/system.ts";
import { isEnabled, isMasked, maskUnit } from "../../../../server/nodes/image/adapt/units.ts";
import { addUnit, emptyTree, fakeSystem } from "../../../support/images/fake-system.ts";

test("Enterprise Linux gets NetworkManager, its console back, and no firewall", (t) => {
  const tree = fakeSystem(t);
  for (const unit of ["NetworkManager.service", "sshd.service"]) addUnit(tree, unit, { enabled: false });
  for (const unit of ["chronyd.service", "firewalld.service", "kdump.service"]) addUnit(tree, unit);
  for (const unit of ["getty.target", "systemd-logind.service"]) maskUnit(tree, unit);
  assert.match(selectUnits(tree).join("\n"), /^firewalld is disabled/);
  assert.deepEqual(systemOf(tree), {
    networkRenderer: "networkmanager",
    timeService: "chrony",
    ssh: true,
    selinux: true,
  });
  assert.deepEqual(tree.list("/etc/systemd/system/multi-user.target.wants"), [
    "NetworkManager.service",
    "chronyd.service",
    "sshd.service",
  ]);
  assert.ok(!isMasked(tree, "getty.target") && !isMasked(tree, "systemd-logind.service"));
});

test("Ubuntu gets networkd, and an SSH service that live updates can reload as sshd.service", (t) => {
  const tree = fakeSystem(t);
  tree.write("/etc/os-release", "ID=ubuntu\n");
  addUnit(tree, "ssh.service", { enabled: false, install: "Alias=sshd.service\n" });
  addUnit(tree, "ssh.socket");
  tree.link("/etc/systemd/system/ssh.service.requires/ssh.socket", "/usr/lib/systemd/system/ssh.socket");
  for (const unit of ["systemd-networkd.service", "NetworkManager.service"])
    addUnit(tree, unit, { enabled: false });
  for (const unit of ["networking.service", "systemd-timesyncd.service"]) addUnit(tree, unit);
  assert.deepEqual(selectUnits(tree), []);
  assert.deepEqual(systemOf(tree), {
    networkRenderer: "networkd",
    timeService: "timesyncd",
    ssh: true,
    selinux: false,
  });
  assert.deepEqual([isEnabled(tree, "ssh.service"), isEnabled(tree, "ssh.socket")], [true, false]);
  assert.equal(tree.linkTarget("/etc/systemd/system/sshd.service"), "/usr/lib/systemd/system/ssh.service");
});

test("a tree without these programs is described as such", (t) => {
  assert.deepEqual(systemOf(emptyTree(t)), {
    networkRenderer: "none",
    timeService: "none",
    ssh: false,
    selinux: false,
  });
});

test("sshd and chrony are made to read the overlay's files, once", (t) => {
  const tree = fakeSystem(t);
  const clientConfig = "Host *\nInclude  /etc/ssh/ssh_config.d/*.conf\n";
  tree.write("/etc/ssh/sshd_config", "PasswordAuthentication yes\n", 0o600);
  tree.write("/etc/ssh/ssh_config", clientConfig);
  tree.write("/etc/chrony.conf", "rtcsync");
  tree.write("/usr/libexec/openssh/ssh-keysign", "", 0o2555);
  connectOverlay(tree);
  connectOverlay(tree);
  assert.equal(
    tree.text("/etc/ssh/sshd_config"),
    "Include /etc/ssh/sshd_config.d/*.conf\nPasswordAuthentication yes\n",
  );
  assert.equal(tree.text("/etc/ssh/ssh_config"), clientConfig);
  assert.deepEqual(tree.list("/etc/chrony"), ["provision.d"]);
  assert.equal(tree.text("/etc/chrony.conf"), "rtcsync\ninclude /etc/chrony/provision.d/*.conf\n");
  assert.equal(statSync(tree.file("/usr/libexec/openssh/ssh-keysign") ?? "").mode & 0o7777, 0o4555);
});

test("logs, the machine ID and the marks of a container are removed", (t) => {
  const tree = fakeSystem(t);
  const gone = ["/etc/shadow-", "/.dockerenv", "/run/nologin", "/var/log/munge/log"];
  for (const file of [...gone, "/etc/machine-id", "/srv/data"]) tree.write(file, "x");
  tree.write("/etc/shadow", "root:$6$hash:1::\nada:$6$hers:1::\n");
  tree.link("/var/tmp", "/srv");
  cleanTree(tree);
  resetState(tree);
  assert.deepEqual(
    gone.filter((file) => tree.has(file)),
    [],
  );
  assert.ok(tree.has("/var/log/munge") && tree.has("/srv/data"));
  assert.deepEqual([tree.text("/etc/machine-id"), tree.text("/etc/shadow")], ["", "root:*:1::\nada:*:1::\n"]);
});

test("an import locks every password, and leaves accounts without one as they are", (t) => {
  const tree = emptyTree(t);
  tree.write(
    "/etc/shadow",
    "root:!:1\nada:$y$hers:1\nold:!$6$his:1\ndes:abJnggxhB/yWI:1\nopen::1\nbin:*:1\nrpc:!!:1\n",
  );
  tree.write("/etc/passwd", "root:x:0:0\nplain:$1$salt$hash:5:5\n+::::::\n");
  tree.write("/etc/gshadow", "staff:$6$group::ada\nusers:::\n");
  assert.match(cleanTree(tree).join(), /^the passwords of ada, old, des.* are locked/);
  assert.deepEqual(
    ["shadow", "passwd", "gshadow"].map((name) => tree.text(`/etc/${name}`)),
    [
      "root:*:1\nada:*:1\nold:!*:1\ndes:*:1\nopen:*:1\nbin:*:1\nrpc:!!:1\n",
      "root:x:0:0\nplain:*:5:5\n+::::::\n",
      "staff:*::ada\nusers:::\n",
    ],
  );
});

test("the account ubuntu is removed only if it cannot log in", (t) => {
  const tree = emptyTree(t);
  tree.write(
    "/etc/passwd",
    "root:x:0:0::/root:/bin/bash\nubuntu:x:1000:1000:Ubuntu:/home/ubuntu:/bin/bash\n",
  );
  tree.write("/etc/group", "adm:x:4:syslog,ubuntu\nsudo:x:27:ubuntu\nusers:x:100:\nubuntu:x:1000:\n");
  tree.write("/etc/shadow", "ubuntu:$6$hash:1::\n");
  assert.equal(removeContainerUser(tree), false);
  tree.write("/etc/shadow", "ubuntu:!:1::\n");
  assert.equal(removeContainerUser(tree), true);
  assert.deepEqual(
    ["passwd", "group", "shadow"].map((name) => tree.text(`/etc/${name}`)),
    ["root:x:0:0::/root:/bin/bash\n", "adm:x:4:syslog\nsudo:x:27:\nusers:x:100:\n", ""],
  );
});

test("rpcbind and Kerberos do not start at boot, but a mount can start them", (t) => {
  const tree = fakeSystem(t);
  const units = ["rpcbind.service", "rpcbind.socket", "nfs-client.target"];
  for (const unit of units) addUnit(tree, unit);
  selectUnits(tree);
  for (const unit of [...units, "auth-rpcgss-module.service"])
    assert.deepEqual([isEnabled(tree, unit), isMasked(tree, unit)], [false, false], unit);
});
