import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { limits } from "../../../../server/base/lib/limits.ts";
import { until } from "../../../support/general/until.ts";
import { rack } from "./power-fixture.ts";

test("power switches only what differs, and reports failures per node", async (t) => {
  const { run, provision, calls, directory } = await rack(t);
  await run("add-node", "x1");
  assert.match(await run("power", "on", "@rack", "--dry-run"), /n\[1-3\] +off; would power on/);
  assert.deepEqual(calls(), []);
  await run("power", "on", "n2", "--network-boot");
  const result = await provision("power", "on", "all", "--parallel", "1");
  assert.match(result.stdout, /n\[1,3\] +powered on\nn2 +already on/);
  assert.match(result.stderr, /x1: no BMC is set\ntry: set bmc\.address/);
  assert.equal(result.status, 1);
  assert.equal(existsSync(join(directory, "overlap")), false);
  assert.match(await run("power", "cycle", "n1"), /n1 +power-cycled/);
  assert.deepEqual(calls(), ["network-boot n2", "on n2", "on n1", "on n3", "off n1", "on n1"]);
});

test("shutdown and reset act only on nodes that are on, and appear in the events", async (t) => {
  const { run, provision, calls, core } = await rack(t);
  await run("power", "on", "n1");
  const mac = core.directory.byName("n1")?.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware: "bios" });
  assert.match(await run("power", "shutdown", "n1", "--dry-run"), /n1 +on; would shut down/);
  const { stdout, stderr, status } = await provision("power", "reset", "n[1-2]", "--network-boot");
  assert.match(stdout, /n1 +reset/);
  assert.match(stderr, /n2: the machine is off\ntry: power the node on/);
  assert.equal(status, 1);
  assert.match(await run("power", "shutdown", "n[1-2]"), /n1 +shut down\nn2 +already off/);
  assert.deepEqual(calls(), ["on n1", "network-boot n1", "reset n1", "shutdown n1"]);
  assert.match(await run("events", "n1"), /was reset by [^]*was powered off by /);
});

test("--stagger spaces the starts", async (t) => {
  const { run } = await rack(t);
  const startedAtMs = performance.now();
  await run("power", "on", "all", "--stagger", "0.6");
  assert.ok(performance.now() - startedAtMs >= 1190);
});

test("why does not suggest that a silent node is off when its BMC says that it is on", async (t) => {
  const { run, core } = await rack(t);
  await run("power", "on", "n1");
  const mac = core.directory.byName("n1")?.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware: "bios" });
  core.tracker.record({ kind: "up", mac, atMs: Date.now() });
  core.tracker.record({ kind: "lost", mac, atMs: Date.now(), silentMs: 9000 });
  const why = await run("why", "n1");
  assert.match(why, /it has crashed or is disconnected[^]*the machine is powered on/);
  assert.doesNotMatch(why, /powered off|power the node on/);
});

test("why reports the power state and who cut the power", async (t) => {
  const { run, core } = await rack(t);
  assert.match(await run("why", "n1"), /the machine is powered off\n[^]*provision power on n1/);
  await run("power", "on", "n1");
  const mac = core.directory.byName("n1")?.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware: "bios" });
  core.tracker.record({ kind: "up", mac, atMs: Date.now() });
  await run("power", "off", "n1");
  const why = JSON.parse(await run("why", "n1", "--json"));
  assert.deepEqual([why.phase, why.power], ["down", "off"]);
  assert.match(why.summary, /^n1 was powered off by \w+/);
});

test("reboot --power-cycle restarts nodes that are not up", async (t) => {
  const { provision, calls } = await rack(t);
  assert.equal((await provision("reboot", "n1", "--no-wait")).status, 1);
  assert.deepEqual(calls(), []);
  assert.equal((await provision("reboot", "n1", "--no-wait", "--power-cycle")).status, 0);
  assert.deepEqual(calls(), ["on n1"]);
});

test("reboot --power-cycle does not cut the power of a machine that may run its own system", async (t) => {
  const { run, provision, calls, core } = await rack(t);
  await run("set-node", "n1", "--setting", "boot=local");
  await run("power", "on", "all");
  const mac = core.directory.byName("n2")?.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware: "bios" });
  core.tracker.record({ kind: "once", mac, atMs: Date.now(), program: "installer" });
  const earlier = calls();
  const { status, stderr } = await provision("reboot", "all", "--no-wait", "--power-cycle");
  assert.deepEqual([status, calls()], [1, earlier]);
  assert.match(stderr, /n1.*its own disk.*power cycle n1[^]*n2.*one-time boot[^]*n3.*never been up/);
});

test("reboot --power-cycle restarts a lost node whose reboot is pending", async (t) => {
  const { run, calls, core } = await rack(t);
  await run("power", "on", "n1");
  const mac = core.directory.byName("n1")?.macs[0] ?? assert.fail();
  core.tracker.record({ kind: "offered", mac, atMs: Date.now(), client: "firmware", firmware: "bios" });
  core.tracker.record({ kind: "up", mac, atMs: Date.now() });
  await run("reboot", "n1", "--no-wait", "--power-cycle");
  assert.deepEqual(calls(), ["on n1"]);
  core.tracker.record({ kind: "lost", mac, atMs: Date.now(), silentMs: 9000 });
  await run("reboot", "n1", "--no-wait", "--power-cycle");
  assert.deepEqual(calls(), ["on n1", "off n1", "on n1"]);
});

test("two nodes with the same BMC are not switched, and placeholders give each its own", async (t) => {
  const { run, core } = await rack(t);
  await run("set-group", "rack", "--setting", "bmc.driver=ipmi", "--setting", "bmc.address=127.0.0.1");
  assert.match(await run("power", "off", "n1", "--json"), /the same BMC is set for n/);
  await run("set-group", "rack", "--setting", "bmc.address=127.0.{ip3}.{ip4}");
  assert.equal((await core.useCases.power.status("n1")).nodes[0]?.error, "bmc.user is not set");
});

test("the password appears in no output, history or plain export, and survives apply", async (t) => {
  const { run, refuse, provision, write, added } = await rack(t);
  const outputs = [
    added,
    await run("set-node", "n3", "--setting", `bmc.password=@${write("other", "hunter3")}`),
  ];
  outputs.push(await refuse("set-node", "n1", "--setting", "bmc.password=hunter2"));
  outputs.push(
    await refuse("set-node", "n1", "--setting", `bmc.password=@${write("lines", "hunter2\nx\n")}`),
  );
  outputs.push(
    await refuse(
      "plan",
      write("bad.yaml", "version: 1\nnodes: {n1: {settings: {bmc: {password: [hunter2]}}}}"),
    ),
  );
  const exported = await run("export");
  const secrets = await run("export", "--secrets");
  const changed = write("changed.yaml", secrets.replace("hunter2", "hunter4"));
  const commands = [
    "show-node all",
    "show-node all --origins",
    "list-nodes",
    "list-groups",
    "show-group rack",
  ];
  for (const line of [...commands, "history", "export --format csv", `plan ${changed}`, "power status all"]) {
    for (const json of [[], ["--json"]])
      outputs.push(JSON.stringify(await provision(...line.split(" "), ...json)));
  }
  assert.doesNotMatch([exported, ...outputs].join("\n"), /hunter/);
  assert.match(outputs.join("\n"), /bad password \(secret\)/);
  assert.deepEqual(JSON.parse(await run("plan", changed, "--json")).reboots, []);
  await run("apply", write("plain.yaml", exported), "--yes");
  assert.equal(await run("export", "--secrets"), secrets);
});

test("a BMC's MAC address and address must be its own", async (t) => {
  const { run, refuse, core } = await rack(t);
  const bmc = (mac: string, address: string) => [
    "--setting",
    `bmc.mac=${mac}`,
    "--setting",
    `bmc.address=${address}`,
  ];
  await run("set-node", "n1", ...bmc("52-54-00-BB-00-01", "10.9.0.5"));
  assert.match(await refuse("set-node", "n2", ...bmc("52:54:00:bb:00:01", "10.9.1.2")), /already used by n1/);
  assert.match(await refuse("set-node", "n2", ...bmc("52:54:00:00:00:03", "10.9.1.2")), /already used by n3/);
  assert.match(await refuse("set-node", "n2", ...bmc("52:54:00:bb:00:02", "10.9.255.201")), /DHCP pool/);
  assert.match(await refuse("add-node", "n9", "--ip", "10.9.0.5"), /already used by n1/);
  assert.match(await refuse("set-group", "rack", ...bmc("52:54:00:bb:00:02", "10.9.1.2")), /only on a node/);
  await run("add-node", "m[1-20]");
  assert.equal(core.directory.byIp("10.9.0.5" as never), undefined);
});

test("a console is shared, and its log is bounded and printed as text", async (t) => {
  const { core, run } = await rack(t);
  const { consoles } = core.useCases;
  const signal = new AbortController().signal;
  const [first, second] = await Promise.all([consoles.open("n1", false), consoles.open("n1", false)]);
  for (const { next } of [first, second])
    assert.equal(atob((await consoles.read("n1", next, signal)).data), "console of n1\n");
  consoles.write(
    "n1",
    Buffer.from(String.raw`seq 500000; printf '\033[31mred\033]0;title\007 end\r\n'; exit` + "\n"),
  );
  await until("the console's end", async () => (await consoles.read("n1", 0, signal)).ended !== undefined);
  const { length } = consoles.log("n1");
  assert.ok(length > limits.consoleLogBytes / 4 && length <= limits.consoleLogBytes, String(length));
  assert.match(await run("console", "n1", "--log"), /\n500000\nred end\n$/);
});

test("bmc.recordConsole logs a console that nobody is attached to", async (t) => {
  const { core, run } = await rack(t);
  await run("set-node", "n2", "--setting", "bmc.recordConsole=true");
  await core.useCases.consoles.start();
  await until("the log", () => core.useCases.consoles.log("n2").includes("console of n2"));
  assert.equal(core.useCases.consoles.status().detail, "1 open");
});

test("the history has one entry for each power command, with the nodes that failed", async (t) => {
  const { provision, run, core } = await rack(t);
  await run("add-node", "n[4-5]");
  await provision("power", "on", "n[1-3]", "--dry-run");
  await provision("power", "on", "n[1-5]", "--parallel", "1");
  await provision("power", "on", "n1");
  await provision("power", "off", "n1");
  await provision("power", "on", "n1");
  const [again, off, on, ...others] = await core.useCases.actions.list(10);
  assert.deepEqual(
    [again?.summary, off?.summary, on?.summary, others],
    ["power on n1", "power off n1", "power on n[1-5]", []],
  );
  assert.equal(off?.error, undefined);
  assert.match(on?.error ?? "", /^n4: .*BMC.*; also failed on n5$/);
});

test("a running machine whose next boot would fail is cycled or reset only by force", async (t) => {
  const { run, write, calls, provision } = await rack(t);
  write("motd.hbs", "{{node.name}}");
  await run("set-node", "n[1-2]", "--setting", "files./etc/motd.template=motd");
  await run("power", "on", "n1");
  write("motd.hbs", "{{node.nmae}}");
  for (const action of ["cycle", "reset"]) {
    const { stdout } = await provision("power", action, "n1", "--json");
    assert.match(stdout, /its next boot would fail[^]*--force/);
  }
  await run("power", "cycle", "n2");
  await run("power", "cycle", "n1", "--force");
  assert.deepEqual(calls(), ["on n1", "on n2", "off n1", "on n1"]);
});
