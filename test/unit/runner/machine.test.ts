import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test, type TestContext } from "node:test";
import { compareMachine, describeMachine } from "../../runner/machine.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

const mounts = "/dev/vda / ext4 rw 0 0\n";
const neighbors = "proc/sys/net/ipv4/neigh/default/gc_thresh3";

/** Returns the outcome of the check after these files of a stand-in machine have been written. */
function outcomeAfter(t: TestContext, changes: Record<string, string>) {
  const root = temporaryDirectory(t);
  const write = (files: Record<string, string>): void => {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
  };
  write({
    "etc/passwd": "root:x:0:0\n",
    "etc/group": "root:x:0:\n",
    "proc/self/mounts": mounts,
    [neighbors]: "1024\n",
  });
  const before = describeMachine(root);
  write(changes);
  return compareMachine(before, describeMachine(root));
}

test("a changed account, mount, namespace or sysctl fails the run with the difference", (t) => {
  const { failed, output } = outcomeAfter(t, {
    "etc/passwd": "root:x:0:0\nada:x:2000:2000\n",
    "etc/group": "root:x:0:ada\n",
    "proc/self/mounts": `${mounts}tmpfs /tmp/provision-test-a/state tmpfs rw 0 0\n`,
    "run/netns/provision-lab-heads-4321.pc1": "",
    "run/netns/pv4321x1-head": "",
    [neighbors]: "262144\n",
  });
  assert.equal(failed, 1);
  assert.deepEqual(output.split("\n").slice(1).toSorted(), [
    "+ group root:x:0:ada",
    "+ mount /tmp/provision-test-a/state",
    "+ network namespace provision-lab-heads-4321.pc1",
    "+ network namespace pv4321x1-head",
    "+ sysctl net/ipv4/neigh/default/gc_thresh3 = 262144",
    "+ user ada:x:2000:2000",
    "- group root:x:0:",
    "- sysctl net/ipv4/neigh/default/gc_thresh3 = 1024",
  ]);
});

test("changes by the kernel, other software and another test run are ignored", (t) => {
  const { passed, output } = outcomeAfter(t, {
    "proc/self/mounts": `${mounts}tmpfs /run/user/1000 tmpfs rw 0 0\nnsfs /run/netns/provision-lab nsfs rw 0 0\n`,
    "proc/sys/kernel/ns_last_pid": "99\n",
    "proc/sys/net/ipv4/conf/docker0/forwarding": "1\n",
    "proc/4321/status": "",
    "run/netns/pv4321x1-head": "",
    "run/netns/provision-lab": "",
    "run/netns/cni-1234": "",
  });
  assert.deepEqual([passed, output], [1, ""]);
});
