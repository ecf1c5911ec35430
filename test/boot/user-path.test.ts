import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { timeLimit } from "../support/general/time-limit.ts";
import { privateStore } from "../support/images/private-store.ts";
import { NodeWork } from "../support/installation/node-work.ts";
import { buildPackage, TutorialHead } from "../support/installation/tutorial-head.ts";

/** What a user gets: the package, its unit and the kernel's NFS server, on Debian 13. Each test continues from the one before. */
const images = await privateStore("debian-13");
const limit = timeLimit(1200);
let head: TutorialHead;
let work: NodeWork;

before(async () => {
  head = await TutorialHead.start(images, await buildPackage(images.files));
}, limit);

after(async () => {
  await head?.vm.stop();
  images.remove();
});

test("the tutorial's commands lead from a bare machine to a first job", limit, async () => {
  await head.followTutorial();
});

test("the machine's own NFS service serves the node", limit, async () => {
  assert.match(await head.run("cat /proc/fs/nfsd/clients/*/info"), /^address: "10\.0\.1\.2:/m);
  // A second rpc.mountd could make every mount fail.
  assert.equal(await head.run("pgrep -x rpc.mountd"), await head.run("systemctl show -P MainPID nfs-mountd"));
});

test("a writing job goes on while the head restarts", limit, async () => {
  work = await NodeWork.start(head, "lines");
  await head.restartService();
  await work.check();
});

test("the job goes on while the NFS service restarts", limit, async () => {
  const recorder = await head.run("pgrep -x nfsdcld");
  await head.run("systemctl restart nfs-server");
  // The old daemon could loop on its closed pipe. The kernel would then forget the node, and refuse its lock.
  assert.notEqual(await head.run("pgrep -x nfsdcld"), recorder);
  assert.match(await head.run("dmesg | grep 'client tracking' | tail -n 1"), /Using nfsdcld/);
  await work.check();
  await work.finish();
});

test("a changed file reaches the running node", limit, async () => {
  await head.run(`echo 'Maintenance on Friday' >motd.txt
    provision set-group compute --setting files./etc/motd.content=@motd.txt`);
  await head.soonOnNode("grep -x 'Maintenance on Friday' /etc/motd");
});

test("the node reboots, and has the file and runs a job again", limit, async () => {
  await head.rebootNode();
  assert.equal(await head.onNode("cat /etc/motd"), "Maintenance on Friday");
  await head.waitForJobs();
});
