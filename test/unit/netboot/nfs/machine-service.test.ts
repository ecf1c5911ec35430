import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { otherExports } from "../../../../server/netboot/nfs/machine-exports.ts";
import { readService } from "../../../../server/netboot/nfs/machine-service.ts";
import { ServiceMonitor } from "../../../../server/netboot/nfs/service-monitor.ts";
import { pendingValues, writeTuning } from "../../../../server/netboot/nfs/service-tuning.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("the service's state comes from systemd", async () => {
  const stateOf = (output) => readService(async () => ({ exitCode: 0, output }), true);
  for (const [active, file, job, expected] of [
    ["active", "enabled", "", { isEnabled: true, activity: "running" }],
    ["inactive", "enabled-runtime", "", { isEnabled: true, activity: "stopped" }],
    ["inactive", "enabled", "412", { isEnabled: true, activity: "changing" }],
    ["deactivating", "disabled", "", { isEnabled: false, activity: "changing" }],
    ["failed", "masked", "", { isEnabled: false, activity: "failed" }],
    ["inactive", "", "", { isEnabled: false, activity: "stopped" }],
  ] as const)
    assert.deepEqual(await stateOf(`ActiveState=${active}\nUnitFileState=${file}\nJob=${job}`), expected);
  await assert.rejects(
    readService(async () => ({ exitCode: 1, output: "Connection timed out" }), true),
    /Connection timed out/,
  );
});

test("a service that does not serve is a problem with its cure, and a restart is none", async () => {
  const machine = { threads: 16, activity: "running", responds: true, daemons: ["mountd", "cld"], holds: 0 };
  const monitor = new ServiceMonitor({
    backend: {
      threads: () => machine.threads,
      findForeign: () => machine.daemons.find((name) => name === "mountd"),
      holdRequests: () => (machine.holds += 1),
    },
    hasRecorder: () => machine.daemons.includes("cld"),
    service: async () => ({ isEnabled: true, activity: machine.activity }),
    probe: { alive: async () => ({ ok: machine.responds, message: "ECONNREFUSED" }) },
    log: silentLog,
  });
  const after = async (change) => {
    Object.assign(machine, change);
    await monitor.check();
    return [monitor.status().state, monitor.problem()?.remedy];
  };
  assert.deepEqual(await after({}), ["running", undefined]);
  assert.deepEqual(await after({ threads: 0, activity: "changing" }), ["starting", undefined]);
  assert.deepEqual(await after({ activity: "stopped" }), ["failed", "systemctl start nfs-server"]);
  assert.deepEqual(await after({ activity: "running" }), ["failed", "systemctl restart nfs-server"]);
  assert.deepEqual(await after({ threads: 16 }), ["running", undefined]);
  assert.deepEqual(await after({ responds: false }), ["running", undefined]);
  await after({});
  assert.match((await after({})).join(), /^failed,check host, port/);

  for (let count = 0; count < 5; count += 1) await after({ responds: true, daemons: [] });
  assert.deepEqual(await after({}), ["failed", "systemctl restart nfs-server"]);
  assert.ok(machine.holds > 0, "requests wait for a new mountd");
  assert.deepEqual(await after({ daemons: ["mountd"] }), ["running", "systemctl start nfsdcld"]);
  assert.deepEqual(await after({ daemons: ["mountd", "cld"] }), ["running", undefined]);
});

test("other exports count from files and from the running server", (t) => {
  const directory = temporaryDirectory(t);
  const files = {
    own: path.join(directory, "exports.d/provision.exports"),
    main: path.join(directory, "exports"),
    table: path.join(directory, "etab"),
  };
  const others = () => otherExports(files).map((each) => each.path);
  mkdirSync(path.dirname(files.own));
  writeFileSync(files.own, "/home 10.0.1.0/30(rw,sync)\n");
  writeFileSync(files.main, "# Example:\n# /srv/homes hostname1(rw,sync)\n \n");
  writeFileSync(files.table, "/home\t10.0.1.0/30(rw,sync,wdelay)\n");
  assert.deepEqual(others(), []);
  writeFileSync(files.table, "/home\t10.0.1.0/30(rw,sync,wdelay)\n/home\tdesk(rw)\n");
  assert.deepEqual(others(), ["/home"]);
  writeFileSync(files.table, "");
  writeFileSync(path.join(directory, "exports.d/zfs.exports"), "/tank *(rw)\n");
  assert.deepEqual(others(), ["/tank"]);
});

test("the service gets short times only while it has no other clients", (t) => {
  const file = path.join(temporaryDirectory(t), "nfs.conf.d/provision.conf");
  const linesFor = (hasOtherExports, leaseSeconds) => {
    writeTuning(file, { threads: 64, leaseSeconds, hasOtherExports });
    return readFileSync(file, "utf8").match(/^[^#\n].*/gm);
  };
  assert.deepEqual(linesFor(false, 30), [
    "[nfsd]",
    "threads = 64",
    "lease-time = 30",
    "grace-time = 10",
    "include = -/etc/nfs.conf",
  ]);
  assert.deepEqual(linesFor(true, 30).slice(2, 4), ["lease-time = 90", "grace-time = 90"]);
  assert.deepEqual(linesFor(true, 120).slice(2, 4), ["lease-time = 120", "grace-time = 90"]);
});

test("only the values that differ in the running server are pending", async (t) => {
  const control = temporaryDirectory(t);
  for (const [name, value] of Object.entries({ threads: 16, nfsv4leasetime: 90, nfsv4gracetime: 90 }))
    writeFileSync(path.join(control, name), `${value}\n`);
  const configured = { threads: "16\n", "grace-time": "10\n" };
  const nfsconf = async ({ args }) => {
    const output = configured[args.at(-1)];
    return { exitCode: output === undefined ? 1 : 0, output: output ?? "" };
  };
  assert.deepEqual(await pendingValues(nfsconf, control), ["grace-time 10 (now 90)"]);
});
