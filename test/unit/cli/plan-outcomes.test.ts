import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { limits } from "../../../server/base/lib/limits.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { serveHead } from "../../support/head/served-head.ts";
import { healthScene } from "../../support/nodes/health-scene.ts";
import { slurmOf } from "../../support/slurm/slurm-parts.ts";
import { storeFormer } from "../../support/inventory/unchecked-files.ts";

const gres = '{{#if (contains node.allGroups "gpu")}}gres=gpu{{else}}gres=none{{/if}}\n';
const peers = "{{#each nodes}}{{name}}.cluster {{hostKey}}\n{{/each}}";
const racks = '{{#each nodes}}{{default variables.rack "-"}}\n{{/each}}';

/** n1 to n4 are in the group compute and get each template as /etc/NAME. n1 and n2 are also in the group gpu. */
async function rack(t, templates = {}) {
  const head = await serveHead(t);
  const { run, write, core } = head;
  await run("add-node", "n[1-4]", "--mac", "52:54:00:00:00:01+", "--group", "compute");
  await run("add-group", "gpu", "--setting", "variables.rack=null");
  await run("set-node", "n[1-2]", "--add-group", "gpu");
  for (const [name, text] of Object.entries(templates)) {
    write(`${name}.hbs`, text);
    await run("set-group", "compute", "--setting", `files./etc/${name}.template=${name}`);
  }
  const json = async (...words) => JSON.parse(await run(...words, "--json"));
  return {
    ...head,
    json,
    boot: healthScene(core).report,
    files: async (...words) =>
      ((await json(...words, "--dry-run")).nodeFiles ?? []).map(
        ({ change, path, nodes }) => `${change} ${path} ${nodes.join()}`,
      ),
    members: async (...words) =>
      (await run(...words, "--dry-run")).split("\n").filter((line) => /^(?:service|partition) /.test(line)),
  };
}

test("every kind of change lists the rendered files that it alters, also those of other nodes", async (t) => {
  const { files } = await rack(t, { gres, peers, racks });
  for (const [command, ...expected] of [
    ["set-node n3 --add-group gpu", "changed /etc/gres n3"],
    ["set-node n3 --note spare"],
    ["set-node n3 --setting variables.unused=1"],
    ["set-node n3 --setting variables.rack=r1", "changed /etc/racks n1,n2,n3,n4"],
    ["set-node n4 --rename z", "changed /etc/peers n1,n2,n3,z"],
    ["set-group gpu --setting variables.rack=r1", "changed /etc/racks n1,n2,n3,n4"],
    ["set-group gpu --kernel-argument quiet"],
    ["set-group compute --add-group gpu", "changed /etc/gres n3,n4"],
    ["rename-group gpu accel", "changed /etc/gres n1,n2"],
    ["remove-node n4", "changed /etc/peers n1,n2,n3", "changed /etc/racks n1,n2,n3"],
    [
      "add-node n5 --mac 52:54:00:00:00:05",
      "changed /etc/peers n1,n2,n3,n4",
      "changed /etc/racks n1,n2,n3,n4",
    ],
  ])
    assert.deepEqual(await files(...command.split(" ")), expected, command);
});

test("a plan shows a diff, and the result and the history only the path", async (t) => {
  const { run, json, core } = await rack(t, { gres });
  const diff = /file changed on n\[3-4\]: \/etc\/gres \(shown for n3\)\n.*\n +-gres=none\n +\+gres=gpu\n/;
  const join = ["set-node", "n[3-4]", "--add-group", "gpu"];
  assert.match(await run(...join, "--dry-run"), diff);
  const number = String(core.inventory.changeNumber);
  const result = await json(...join);
  assert.deepEqual(result.nodeFiles, [{ path: "/etc/gres", change: "changed", nodes: ["n3", "n4"] }]);
  assert.equal(result.lines.at(-1), "file changed on n[3-4]: /etc/gres");
  assert.match(await run("rollback", number, "--dry-run"), /n\[3-4\]: \/etc\/gres .*\n.*\n +-gres=gpu\n/);
  await run("rollback", number, "--yes");
  const history = JSON.stringify(await json("history"));
  assert.match(history, /file changed on n\[3-4\]: \/etc\/gres/);
  assert.doesNotMatch(history, /gres=/);
});

test("an applied template and an edit list the nodes whose file really changes", async (t) => {
  const { run, core } = await rack(t);
  await run("set-group", "compute", "--setting", "variables.size=1");
  const site = temporaryDirectory(t);
  mkdirSync(join(site, "templates"));
  const file = "groups:\n  compute: {settings: {files: {/etc/a: {template: a}}}}\n";
  writeFileSync(join(site, "cluster.yaml"), `version: 1\n${file}`);
  writeFileSync(join(site, "templates/a.hbs"), "gres=none\n");
  await run("apply", site, "--merge", "--yes");
  writeFileSync(join(site, "templates/a.hbs"), gres);
  assert.match(await run("apply", site, "--merge", "--yes"), /^file changed on n\[1-2\]: \/etc\/a /m);

  const original = await core.useCases.cluster.entries({ range: "n1" });
  const request = {
    original,
    text: original.replace("gpu", "").replace(/, *\]| +- *\n/, (end) => end.slice(-1)),
  };
  const plan = await core.useCases.cluster.edit(
    { ...request, file: "n1.yaml", dryRun: true },
    { user: "", command: "" },
  );
  assert.deepEqual(plan.nodeFiles[0].nodes, ["n1"]);
});

test("two plans of a new node are equal, although its key is random", async (t) => {
  const { run } = await rack(t, { peers });
  const plan = () => run("add-node", "n5", "--mac", "52:54:00:00:00:05", "--dry-run");
  assert.match(await plan(), /\+n5\.cluster \(new host key\)/);
  assert.equal(await plan(), await plan());
});

test("a node that changes its groups gets and loses their files, and no private content is shown", async (t) => {
  const key = `{{#if (inGroup "gpu")}}-----BEGIN PRIVATE KEY-----\nhunter2\n{{/if}}`;
  const hidden = 'hunter2 {{inGroup "gpu"}}';
  const { run, files, json } = await rack(t, { key, marked: hidden, closed: hidden });
  const set = (group, ...settings) =>
    run("set-group", group, ...settings.flatMap((each) => ["--setting", `files./etc/${each}`]));
  await set(
    "compute",
    "marked.secret=true",
    "closed.mode=0600",
    "motd.content=one",
    "token={content: hunter2, secret: true}",
  );
  await set("gpu", "motd.content=two", "cuda.content=x", "token.content=hunter2b");
  const command = ["set-node", "n3", "--group", "gpu,compute"];
  assert.deepEqual(await files(...command), [
    "changed /etc/closed n3",
    "added /etc/cuda n3",
    ...["key", "marked", "motd", "token"].map((name) => `changed /etc/${name} n3`),
  ]);
  const plan = JSON.stringify(await json(...command, "--dry-run"));
  assert.match(plan, /\+two/);
  assert.doesNotMatch(plan, /hunter2/);
  assert.ok((await files("set-node", "n1", "--remove-group", "gpu")).includes("removed /etc/cuda n1"));
  assert.deepEqual(await files("set-group", "gpu", "--setting", "files./etc/cuda.content=y"), []);
});

test("a rename that changes more than names on a running node must be forced", async (t) => {
  const first = "{{#each nodes}}{{#if @first}}server={{name}}{{/if}}{{/each}}\n";
  const own = "# gpu or not\n{{node.name}}-ib {{json node.groups}}\n";
  const { run, refuse, boot, core } = await rack(t, { gres, peers, first, own });
  assert.match(
    await run("rename-group", "gpu", "accel"),
    /files changed on n\[1-2\]: \/etc\/gres, \/etc\/own/,
  );
  await run("rename-group", "accel", "gpu");
  await boot("n2");
  assert.match(
    await refuse("rename-group", "gpu", "accel"),
    /up: \/etc\/gres would change on n2\ntry: .* --force/,
  );
  assert.match(await refuse("set-node", "n1", "--rename", "z"), /up: \/etc\/first would change on n2\n/);
  assert.ok(core.directory.group("gpu") && core.directory.byName("n1"));
  assert.match(await run("rename-group", "gpu", "accel", "--dry-run"), /\+gres=none/);
  await run("set-node", "n[2-3]", "--rename", "z[1-2]");
  await run("rename-group", "compute", "batch");
  await run("rename-group", "gpu", "accel", "--force");
  await run("set-node", "n1", "--rename", "z", "--force");
});

test("a change lists the nodes that join or leave a service", async (t) => {
  const { run, refuse, members, boot, core } = await rack(t);
  const service = (name, nodes) => ({
    after: { name, nodes, listen: `10.9.0.1:80${name.length}`, port: 80 },
  });
  await storeFormer(
    core.inventory,
    { savedServices: [service("web", "n[1-2]"), service("ml", "@gpu")] },
    [],
    {
      user: "",
      command: "",
    },
  );
  assert.deepEqual(await members("set-node", "n3", "--add-group", "gpu"), [
    "service ml gains n3 (3 nodes afterwards)",
  ]);
  assert.deepEqual(await members("rename-group", "gpu", "accel"), []);
  assert.deepEqual(await members("remove-node", "n1"), [
    "service ml loses n1 (1 node afterwards)",
    "service web loses n1 (1 node afterwards)",
  ]);
  const rename = ["set-node", "n[1-2]", "--rename", "web[1-2]"];
  assert.deepEqual(await members(...rename), ["service web loses n[1-2] (0 nodes afterwards)"]);
  await boot("n1");
  assert.match(await refuse(...rename), /the service web would lose n1\n/);
  assert.match(await run(...rename, "--force"), /service web loses n\[1-2\]/);
});

test("a change lists the nodes that join or leave a partition", async (t) => {
  const { members, refuse, boot, core, config } = await rack(t);
  await slurmOf(core).save({ allNodes: true, mungeKey: btoa("k".repeat(32)) });
  assert.deepEqual(await members("set-node", "n4", "--setting", "slurm.enabled=false"), [
    "partition main loses n4 (3 nodes afterwards)",
  ]);
  writeFileSync(
    join(dirname(config), "slurm.conf"),
    "NodeSet=fast Feature=gpu\nPartitionName=DEFAULT Nodes=ALL\nPartitionName=any\nPartitionName=ml Nodes=fast,n4\nPartitionName=new Nodes=feature{gpu}\n",
  );
  assert.deepEqual(await members("set-node", "n[3-4]", "--add-group", "gpu"), [
    "partition ml gains n3 (4 nodes afterwards)",
    "partition new gains n[3-4] (4 nodes afterwards)",
  ]);
  assert.deepEqual(await members("add-node", "n5", "--mac", "52:54:00:00:00:05"), [
    "partition any gains n5 (5 nodes afterwards)",
  ]);
  await boot("n1");
  assert.match(await refuse("rename-group", "gpu", "accel"), /the partition ml would lose n1;/);
});

test("a plan names the nodes that are beyond the limit of its comparison", async (t) => {
  const { run, files } = await rack(t, { racks: `{{node.name}}\n${racks}`, peers });
  t.mock.property(limits, "comparedRows", 10);
  const command = ["set-node", "n4", "--setting", "variables.rack=r1"];
  assert.deepEqual(await files(...command), ["changed /etc/racks n1,n4", "unknown /etc/racks n2,n3"]);
  assert.match(await run(...command, "--dry-run"), /file not compared, may change on n\[2-3\]: \/etc\/racks/);
  assert.deepEqual(await files("set-node", "n4", "--setting", "variables.unused=1"), []);
  assert.ok((await files("set-node", "n4", "--rename", "z")).includes("changed /etc/peers n1,n2,n3,z"));
});

test("a drain shows its reason, and the one that it replaces", async (t) => {
  const { run } = await rack(t);
  const drain = (range, ...words) => run("drain", range, "--no-wait", ...words);
  assert.match(await drain("n1", "--reason", "bad fan"), /^n1: drained: .* \(reason: bad fan\)\n/);
  assert.match(
    await drain("n[1-2]", "--reason", "disk", "--dry-run"),
    /\(reason: bad fan -> disk\)\nn2: .* \(reason: disk\)\n/,
  );
  assert.match(await drain("n1", "--reason", ""), /\(reason: bad fan -> none\)\n/);
  assert.match(await drain("n2"), /left to finish\n/);
});

test("a plan does not show the result of a template whose own text it hides", async (t) => {
  const { run } = await rack(t);
  const site = temporaryDirectory(t);
  mkdirSync(join(site, "templates"));
  const files = '{/etc/a: {template: a, mode: "0644"}}';
  writeFileSync(
    join(site, "cluster.yaml"),
    `version: 1\ngroups:\n  compute: {settings: {files: ${files}}}\n`,
  );
  writeFileSync(join(site, "templates/a.hbs"), "token=hunter1\n", { mode: 0o600 });
  await run("apply", site, "--merge", "--yes");
  writeFileSync(join(site, "templates/a.hbs"), "token=hunter2\n");
  const plan = await run("apply", site, "--merge", "--dry-run");
  assert.match(plan, /^file changed on n\[1-4\]: \/etc\/a/m);
  assert.doesNotMatch(plan, /hunter/);
});
