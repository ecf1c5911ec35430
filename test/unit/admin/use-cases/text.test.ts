import assert from "node:assert/strict";
import { test } from "node:test";
import { type ScriptClient, ipxeClient } from "../../../../server/netboot/boot/boot-script.ts";
import { headName } from "../../../../server/state/config/head-name.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { kernelArgumentChecks } from "../../../../server/admin/doctor/kernel-argument-checks.ts";
import { formatError } from "../../../../server/base/lib/errors.ts";
import type { ClusterNode } from "../../../../server/state/model/node.ts";
import { NodeStore } from "../../../../server/state/store/node-store.ts";
import { type ServedHead, serveHead } from "../../../support/head/served-head.ts";

const mac = ["--mac", "02:aa:00:00:00:01"];

function script({ core }: ServedHead, dialect: ScriptClient["dialect"]): string {
  return core.bootScripts.preview(core.directory.byName("alder") as ClusterNode, { ...ipxeClient, dialect });
}

/** Stores values without validating them, as an earlier release would have. */
async function store({ core }: ServedHead, name: string, values: Partial<ClusterNode>): Promise<void> {
  const before = core.directory.byName(name) as ClusterNode;
  const after = { ...before, ...values };
  await new NodeStore(core.database).apply({ updated: [{ before, after }] });
  core.directory.apply([after]);
}

test("a quoted kernel argument is written in each loader's syntax", async (t) => {
  const head = await serveHead(t);
  await head.run(
    "add-node",
    "alder",
    ...mac,
    "--kernel-argument",
    'dyndbg="module demo +p"',
    "--kernel-argument",
    'os="Linux"',
  );
  assert.match(script(head, "ipxe"), /^kernel .* dyndbg="module demo \+p" os="Linux" BOOTIF=/m);
  assert.match(script(head, "pxelinux"), /^APPEND .* dyndbg="module demo \+p" os="Linux" BOOTIF=/m);
  assert.match(script(head, "grub"), / 'dyndbg=module demo \+p' os=Linux BOOTIF=/);
});

test("arguments that a loader or the kernel would read as syntax are refused at every level", async (t) => {
  const { run, refuse, write } = await serveHead(t);
  await run("add-node", "alder");
  const wrong = [
    "#quiet",
    ";",
    "||",
    "&&",
    "--",
    "x=${net0/mac}",
    'a="b',
    'a="b ; c"',
    'a="b #c"',
    'a="b  c"',
    'a="b" c="d"',
    "a\nb",
    "é",
    "",
    "x".repeat(99_000),
  ];
  for (const argument of wrong) {
    const message = await refuse("set-node", "alder", `--kernel-argument=${argument}`);
    assert.match(message, /--kernel-argument: "/, argument.slice(0, 20));
    assert.ok(message.length < 400);
    assert.match(await refuse("add-group", "g", `--kernel-argument=${argument}`), /--kernel-argument: "/);
  }
  const file = write(
    "c.yaml",
    'version: 1\ngroups: {g: {kernelArguments: [";"]}}\nnodes: {n1: {kernelArguments: ["#a"]}}',
  );
  assert.match(
    await refuse("plan", file),
    /groups\.g\.kernelArguments: ";"[^]*nodes\.n1\.kernelArguments: "#a"/,
  );
});

test("the arguments of all levels together must fit the kernel's command line", async (t) => {
  const long = (name: string): string => `${name}=${"x".repeat(500)}`;
  const head = await serveHead(t, `kernelArguments: [${long("site")}]`);
  await head.run("add-group", "g", "--kernel-argument", long("group"));
  await head.run("add-node", "alder", ...mac, "--group", "g", "--kernel-argument", long("node"));
  const tooLong = /kernel command line exceeds the limit of 2,047 characters/;
  const two = ["--kernel-argument", long("a"), "--kernel-argument", long("b")];
  assert.match(await head.refuse("set-node", "alder", ...two), tooLong);
  assert.match(await head.refuse("set-group", "g", ...two), tooLong);
  // PXELINUX adds three URLs to the line.
  assert.match(await head.refuse("set-group", "g", "--loader", "pxelinux"), tooLong);
});

test("names that would not resolve to the node are refused", async (t) => {
  const { core, run, refuse, write } = await serveHead(t);
  await run("add-node", "alder");
  for (const name of ["localhost", "ip6-allnodes", headName(core.config), "1042", "0x7f"]) {
    assert.match(await refuse("add-node", name), /reserved|head's own name|is a number/);
    assert.match(await refuse("set-node", "alder", "--rename", name), /reserved|head's own name|is a number/);
  }
  assert.match(
    await refuse("plan", write("c.yaml", "version: 1\nnodes: {localhost: {}}")),
    /c\.yaml:2:.*reserved/,
  );
  await run("add-node", "1a,constructor");
  await run("add-group", "1042");
});

test("keys that JavaScript objects inherit are refused, not ignored", async (t) => {
  const { run, refuse, write } = await serveHead(t);
  await run("add-node", "alder");
  for (const setting of [
    "bonds.__proto__.mode=802.3ad",
    'disks={"__proto__":{}}',
    "disks.constructor.bus=scsi",
    "bonds.b.options.__proto__=1",
  ])
    assert.match(await refuse("set-node", "alder", "--setting", setting), /is reserved/, setting);
  assert.match(await refuse("add-group", "g", "--setting", "interfaces.toString.mtu=9000"), /is reserved/);
  assert.match(
    await refuse("set-node", "alder", "--setting", 'filesystems./a={"type":"xfs","on":{"disk":"valueOf"}}'),
    /there is no disk selector valueOf/,
  );
  assert.match(await refuse("set-node", "alder", "--option", "constructor=1"), /unknown DHCP option/);
  for (const entry of ["{options: {__proto__: 1}}", "{settings: {services: {__proto__: on}}}"])
    assert.match(
      await refuse("plan", write("c.yaml", `version: 1\nnodes: {alder: ${entry}}`)),
      /__proto__: the name __proto__ is reserved/,
    );
  assert.throws(
    () => parseConfig("options: {__proto__: 1}", "p.yaml"),
    (error: { errors: Parameters<typeof formatError>[0][] }) =>
      error.errors.some(({ message }) => message.includes("reserved")),
  );
});

test("stored values that are now refused are reported, never rendered, and block nothing", async (t) => {
  const head = await serveHead(t, "kernelArguments: ['x=${net0/mac}', site]");
  const { core, run, write } = head;
  await run("add-node", "alder", ...mac);
  await run("add-node", "birch");
  await store(head, "alder", {
    kernelArguments: ["#quiet", "||", "a".repeat(1000), "b".repeat(1000), "last"],
  });
  await store(head, "birch", {
    name: "localhost",
    settings: { disks: { constructor: { bus: "scsi" as const } } },
  });

  assert.match(
    script(head, "ipxe"),
    /hostname=alder site a{1000} last BOOTIF=01-02-aa-00-00-00-01 \|\| goto failed\n/,
  );
  assert.doesNotMatch(await run("render", "alder"), /^10\..* localhost|^localhost,/m);
  const report = (await core.useCases.cluster.check()).map(formatError).join("\n");
  for (const named of [
    /"#quiet"/,
    /"\|\|"/,
    /alder\.kernelArguments: .*2,047/,
    /localhost\.name/,
    /disks\.constructor/,
  ])
    assert.match(report, named);
  assert.match(kernelArgumentChecks(core.config, [])[0]?.message ?? "", /"x=\$\{net0\/mac\}".*ignored/);

  await run("set-node", "all", "--setting", "services.a.service=off");
  await run("apply", write("c.yaml", (await run("export")).replaceAll("a.service", "b.service")), "--yes");
  await run("set-node", "localhost", "--rename", "birch");
  await run("set-node", "alder", "--no-kernel-argument");
  await run("rollback", "2", "--yes");
  assert.equal(core.directory.byName("alder")?.kernelArguments[0], "#quiet");
  assert.ok(core.directory.byName("localhost"));
});

// oxlint-disable-next-line no-control-regex
const rawControl = /[\0-\b\v-\u001F\u007F-\u009F\u202E\u2028]/;

test("a node's report cannot steer the terminal or forge a line, and JSON stays exact", async (t) => {
  const { core, run, refuse } = await serveHead(t);
  await run("add-node", "alder", ...mac);
  const node = core.directory.byName("alder") as ClusterNode;
  const message = "\u001B[2J\u001B[31m\u009B\u202E\r\nFORGED";
  core.tracker.record({ kind: "failed", ...core.tracker.subjectOf(node), atMs: Date.now(), message });
  for (const command of [["events"], ["why", "alder"]]) {
    const text = await run(...command);
    assert.doesNotMatch(text, rawControl);
    assert.doesNotMatch(text, /^\s*FORGED/m);
    assert.ok(text.includes(String.raw`\u001b[2J\u001b[31m\u009b\u202e\r`), text);
    assert.ok((await run(...command, "--color", "always")).includes(String.raw`\u001b[2J\u001b[31m`));
  }
  const json = await run("events", "--json");
  assert.doesNotMatch(json, rawControl);
  assert.equal(JSON.parse(json).events.at(-1).message, message);
  assert.doesNotMatch(await refuse("why", message), rawControl);
});

test("control characters in a file are escaped on the terminal, and survive an export", async (t) => {
  const { run, write } = await serveHead(t);
  for (const content of ["a\u202Eb\n", "\u001B[2J\u009B\u2028\u007F"]) {
    await run("add-node", "alder", ...mac, "--setting", `files./etc/motd.content=${content}`);
    for (const command of ["render", "show-node"])
      assert.doesNotMatch(await run(command, "alder"), rawControl);
    const exported = await run("export");
    assert.doesNotMatch(exported, rawControl);
    assert.match(await run("plan", write("c.yaml", exported)), /^no changes/);
    await run("remove-node", "alder");
  }
});
