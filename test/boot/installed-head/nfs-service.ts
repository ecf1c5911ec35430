import assert from "node:assert/strict";
import { headAddress, siteAddress } from "../../support/installation/head-vm.ts";
import { moveAndWaitForRecord } from "./events.ts";
import type { Steps } from "./scene.ts";

const removeOwnExports = "sed -i '/^\\/srv\\/office /d' /etc/exports; exportfs -ra";

/** The head shares the kernel's NFS server with the machine's service, and with the administrator's own exports. */
export const nfsService: Steps = {
  "the NFS service restarts, with a pause between the two steps of its stop": async ({ head }) => {
    // The pause is longer than the interval of the head's checks. The unit's ExecStopPost= then removes all exports.
    await head.run(`directory=/run/systemd/system/nfs-server.service.d; mkdir -p $directory
      printf '[Service]\\nExecStop=/bin/sleep 40\\nTimeoutStopSec=200\\n' >$directory/pause.conf; systemctl daemon-reload
      systemctl restart nfs-mountd nfs-server
      rm $directory/pause.conf; systemctl daemon-reload`);
  },

  "a stopped NFS service stays stopped, and another client gets its server back": async ({ head, work }) => {
    const connect = (): Promise<void> => head.vm.runOnSite(["bash", "-c", `: </dev/tcp/${headAddress}/2049`]);
    await head.run(
      `mkdir /srv/office; echo '/srv/office ${siteAddress}(rw,sync,no_subtree_check)' >>/etc/exports; exportfs -ra`,
    );
    await connect();
    await head.run("systemctl stop nfs-server; sleep 50");
    const status = await head.run("! provision status 2>&1");
    const threads = await head.run("cat /proc/fs/nfsd/threads");
    await head.run("systemctl start nfs-server");
    assert.match(status, /systemctl start nfs-server/);
    assert.equal(threads, "0");
    await connect();
    assert.match(await head.run("cat /proc/fs/nfsd/versions"), /\+3 /);
    await work.check();
    await head.run(removeOwnExports);
  },

  "an export with fsid=0 makes status fail, and doctor names its line": async ({ head }) => {
    await head.soon("provision status");
    const line =
      await head.run(`echo '/srv/office 10.77.0.16/31(rw,sync,fsid=0,crossmnt,no_subtree_check)' >>/etc/exports
      exportfs -ra; wc -l </etc/exports`);
    await head.soon("! provision status");
    const report = await head.run("! provision doctor");
    await head.run(removeOwnExports);
    assert.match(report, /fsid=0/);
    assert.ok(report.includes(`/etc/exports:${line}`), report);
    await head.soon("provision status");
  },

  "after a power cut from which one client does not return, the grace period is 10 s": async ({
    head,
    work,
  }) => {
    await head.soon('test "$(nfsconf --get nfsd grace-time)" = 10');
    // The head's own mount stands for that client.
    await head.run(`mkdir /mnt/gone; mount -t nfs4 -o vers=4.1 10.0.1.1:/srv/provision/shared /mnt/gone
      echo x >/mnt/gone/x; sync`);
    await moveAndWaitForRecord(head, work, "week-2");
    await head.cutPower();
    assert.equal(await head.run("cat /proc/fs/nfsd/nfsv4gracetime"), "10");
    assert.match(await head.run("dmesg"), /NFSD: starting 10-second grace period/);
  },

  "a value that the administrator sets later wins over the head's": async ({ head }) => {
    await head.run("printf '[nfsd]\\ngrace-time = 45\\n' >>/etc/nfs.conf");
    await head.soon('test "$(nfsconf --get nfsd grace-time)" = 45');
    await head.restartService();
    assert.equal(await head.run("nfsconf --get nfsd grace-time"), "45");
  },
};
