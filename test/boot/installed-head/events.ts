import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { NodeWork } from "../../support/installation/node-work.ts";
import { request, type TutorialHead } from "../../support/installation/tutorial-head.ts";
import { newVersion, type Steps } from "./scene.ts";

const configuration = "/etc/provision/provision.yaml";
const images = "/var/lib/provision/images";
const threeMinutesMs = 180_000;

export const tuningFile = "/etc/nfs.conf.d/0000-provision.conf";

/** Prints the cgroup of a program that the head starts, and whether it has the unit's restrictions. */
const printConfinement = "cat /proc/self/cgroup; grep NoNewPrivs /proc/self/status";
const underTheUnit = /^0::\/system\.slice\/provision\.service.*\nNoNewPrivs:\t1$/m;

/** Checks that the node gets names and the time from the head, and that the head has no problem. */
async function checkServices(head: TutorialHead): Promise<void> {
  assert.match(await head.soonOnNode("getent -s dns ahostsv4 n002"), /^10\.0\.1\.3 /);
  await head.soonOnNode("chronyd -Q -t 30 'server 10.0.1.1 iburst maxsamples 1'");
  await head.waitForNode();
  await head.soon("provision status");
}

/** What happens on every head sooner or later. None of it may cost the node's programs a line. */
export const events: Steps = {
  "the package is upgraded from the previous release": async ({ head }) => {
    await head.run("apt-get install -y /opt/new.deb");
    await head.waitUntilServing();
    assert.equal(JSON.parse(await head.run(request("status"))).version, newVersion);
    await head.soon(`test -s ${tuningFile}`);
    await head.waitForJobs();
  },

  "the node gets a new image version with reboot --fast, and its former one stays until then": async (
    scene,
  ) => {
    const { head, versions } = scene;
    await head.run(`provision set-node all --no-image; provision collect-images --keep 0
      test -s ${images}/debian-13/${versions.first}/rootfs.squashfs`);
    await scene.work.check();
    await scene.work.finish();
    const output = await head.rebootNode("--fast");
    scene.work = await NodeWork.start(head, "more-lines");
    assert.doesNotMatch(output, /instead of kexec/);
    assert.match(await head.run("provision list-nodes"), new RegExp(`^n001 +up .*@${versions.current}`, "m"));
  },

  "the head is stopped for three minutes": async ({ head, work }) => {
    await head.run("systemctl stop provision");
    await sleep(threeMinutesMs);
    // The machine's NFS service still serves the node.
    await work.check();
    await head.run(`echo 'notifications: { command: "{ ${printConfinement}; cat; } >>/root/notifications" }' >>${configuration}
      systemctl start provision`);
    await head.waitUntilServing();
    await head.waitForJobs();
  },

  "the NFS service is stopped for three minutes, which sends a notification": async ({ head }) => {
    await head.run("systemctl stop nfs-server");
    await Promise.all([
      sleep(threeMinutesMs),
      head.soon("grep 'systemctl start nfs-server' /root/notifications"),
    ]);
    await head.run("systemctl start nfs-server");
    assert.match(await head.run("cat /root/notifications"), underTheUnit);
  },

  "a backup is written to a disk that was mounted after the head's start": async ({ head }) => {
    await head.run(`mkfs.ext4 -q /dev/vdb; mkdir /mnt/backups; mount /dev/vdb /mnt/backups
      provision backup /mnt/backups/; umount /mnt/backups`);
    assert.equal(await head.run("ls -A /mnt/backups"), "");
    const restore =
      "mount /dev/vdb /mnt/backups; provision restore --dry-run /mnt/backups/; umount /mnt/backups";
    assert.match(await head.run(restore), /2 nodes[^]*the backup is intact/);
  },

  "the head runs the administrator's power program": async ({ head }) => {
    await head.run(`install -D /dev/stdin /etc/provision/power/pdu <<'PROGRAM'
#!/bin/sh
case $1 in
  status) cat /root/pdu-$2 ;;
  on) echo on >/root/pdu-$2; { ${printConfinement}; } >/root/pdu.log ;;
esac
PROGRAM
      echo off >/root/pdu-n002
      provision set-node n002 --setting bmc.driver=command --setting bmc.command=pdu`);
    assert.match(await head.run("provision power on n002"), /^n002 +powered on$/m);
    assert.match(await head.run("cat /root/pdu.log"), underTheUnit);
    // No machine boots as n002, which the head would report.
    await head.run(
      "provision remove-node n002; provision add-node n002 --mac 52:54:00:77:00:12 --ip 10.0.1.3",
    );
  },

  "collect-images removes the version that the node has left": async ({ head, versions }) => {
    await head.soon(`provision collect-images --keep 0; test ! -e ${images}/debian-13/${versions.first}`);
    await checkServices(head);
  },

  "the head builds an image on a schedule": async ({ head }) => {
    await head.run(`mkdir -p /etc/provision/images.d/small; cd /etc/provision/images.d/small
      echo 'from: busybox' >image.yaml
      printf '#!/bin/sh\\ngrep NoNewPrivs /proc/self/status >/etc/built\\n' >customize.sh; chmod +x customize.sh
      echo 'images: { small: { schedule: "* * * * *" } }' >>${configuration}`);
    await head.restartService();
    const failure = "journalctl --unit provision --grep 'scheduled image build failed' --output cat";
    // The build has the lowest priority, and takes longer than one command may.
    while ((await head.run(`[ -e ${images}/small/current ] || ${failure} || echo building`)) === "building")
      await sleep(15_000);
    const result = await head.run(`cat ${images}/small/current/rootfs/etc/built || ${failure}`);
    await head.run(`sed -i '/^images: /d' ${configuration}`);
    await head.restartService();
    assert.equal(result, "NoNewPrivs:\t1");
  },

  "chrony, dnsmasq and libvirt are installed": async ({ head }) => {
    await head.run(
      "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /opt/packages/*.deb",
    );
    await head.run(`systemctl is-active chrony; virsh net-autostart default
      virsh net-list --name | grep -qx default || virsh net-start default`);
    await checkServices(head);
    await head.restartService();
    await checkServices(head);
  },

  "the machine reboots with these services, after the user has moved the open file": async ({
    head,
    work,
  }) => {
    await moveAndWaitForRecord(head, work, "week-1");
    await head.rebootMachine();
    await work.check();
    await checkServices(head);
  },
};

/** Moves the written file to another directory, and waits until the head has recorded its new path. */
export async function moveAndWaitForRecord(
  head: TutorialHead,
  work: NodeWork,
  directory: string,
): Promise<void> {
  await work.moveTo(directory);
  await head.soon(`grep -qF ${work.file} /var/lib/nfs/provision-open-files`);
}

export const removal: Steps = {
  "apt remove names the node that still runs": async ({ head, work }) => {
    await work.finish();
    assert.match(await head.run("apt-get remove -y provision 2>&1"), /\bn001\b/);
    await head.run(`test ! -e ${tuningFile}`);
  },

  "apt purge keeps the users' files": async ({ head }) => {
    const checksums = "find /home /srv/provision/shared -type f -exec sha256sum {} + | sort";
    const before = await head.run(`echo result >/srv/provision/shared/result; ${checksums}`);
    await head.run("apt-get purge -y provision; test ! -e /var/lib/provision/provision.db");
    assert.equal(await head.run(checksums), before);
  },
};
