import assert from "node:assert/strict";
import { test } from "node:test";
import { compileProgram } from "../../../../../server/base/template/program.ts";
import { siteDialect } from "../../../../../server/nodes/overlay/files/site-dialect.ts";
import { siteNames } from "../../../../../server/nodes/overlay/files/site-names.ts";
import { siteView } from "../../../../../server/nodes/overlay/files/site-view.ts";
import { listedNodes, type NodeView } from "../../../../../server/nodes/overlay/files/view.ts";
import { readCluster } from "../../../../../server/state/inventory/file/read-cluster.ts";
import { LiveDirectory } from "../../../../../server/state/inventory/live-directory.ts";
import type { ClusterNode } from "../../../../../server/state/model/node.ts";
import { effectiveSettings } from "../../../../../server/state/model/settings/effective.ts";

const { description, errors } = readCluster(
  `version: 1
groups:
  site: {settings: {variables: {rack: r1, cuda: 12.40, tools: [a, 007], later: null, raw: "{{node.name}}", answer: no}}}
  gpu: {groups: [site], settings: {variables: {gpus: 4, mig: true}}}
nodes:
  n1:
    ip: 10.0.0.1
    groups: [site]
    settings: {bonds: {bond0: {routes: [{to: default}]}}, disks: {default: {bus: nvme}}, services: {a.service: "off"}}
  n2: {ip: 10.0.0.2, groups: [gpu], settings: {variables: {rack: r2, mig: false}}}
  n3: {ip: 10.0.0.3, groups: [gpu], settings: {variables: {gpus: null}}}
  n4: {ip: 10.0.0.4, groups: [gpu]}
`,
  "cluster.yaml",
);
assert.deepEqual(errors, []);
const directory = new LiveDirectory();
directory.applyGroups(description.groups);
directory.apply(description.nodes.map((node, id) => ({ ...node, id, sshPublicKey: "k" }) as ClusterNode));

function viewOf(name: string): object {
  const node = directory.byName(name) as ClusterNode;
  const nodes = listedNodes(directory.nodes(), "head", directory);
  const { allGroups } = nodes.find((each) => each.name === name) ?? assert.fail();
  const view = { node: { name }, domain: null, nodes, allGroups, names: () => siteNames(directory) };
  return siteView(effectiveSettings(node, directory), view as NodeView);
}

function render(source: string, name = "n1"): string {
  return compileProgram(source, siteDialect).render(viewOf(name));
}

test("variables are inherited, keep their spelling and are not evaluated", () => {
  const source = '{{variables.rack}} {{node.variables.cuda}} {{join variables.tools "+"}} {{variables.raw}}';
  assert.equal(render(source, "n2"), "r2 12.40 a+007 {{node.name}}");
  assert.equal(
    render('{{default variables.gpus "{{domain}}"}} {{default variables.later 0}}'),
    "{{domain}} 0",
  );
  assert.equal(render("{{default variables.mig true}}", "n2"), "false");
});

test("conditions compare values, and what a node lacks is false", () => {
  const conditions = {
    "settings.infiniband": false,
    "settings.infiniband.ib0.mtu": false,
    "@root.settings.bonds.bond0.ports.length": false,
    "settings.services.[a.service]": true,
    "variables.mig": false,
    "(defined variables.answer)": true,
    '(eq variables.rack "r1")': true,
    "(eq variables.cuda 12.4)": true,
    '(eq variables.cuda "12.4")': false,
    "(eq variables.gpus variables.later)": false,
    "(ne variables.gpus 4)": true,
    "(lt variables.gpus 4)": false,
    "(and (gt variables.cuda 9) (le variables.cuda 12.4) (ge 2 2) (lt 9 10))": true,
    "(or variables.mig settings.vlans)": false,
    "(not variables.mig)": true,
    '(contains variables.tools "a")': true,
    '(contains variables.later "a")': false,
    '(inGroup "gpu")': false,
  };
  const results = Object.keys(conditions).map((each) => [each, render(`{{#if ${each}}}y{{/if}}`) === "y"]);
  assert.deepEqual(Object.fromEntries(results), conditions);
  assert.equal(
    render("{{#each settings.vlans}}?{{else}}a{{/each}}{{#with settings.tpm}}?{{else}}b{{/with}}"),
    "ab",
  );
  assert.equal(
    render(
      '{{#each settings.bonds}}{{default mtu 1500}}{{#each routes}} {{default via "-"}}{{/each}}{{/each}}',
    ),
    "1500 -",
  );
});

test("a loop sees the groups and variables of each node", () => {
  const loop = (body: string): string => render(`{{#each nodes}}${body} {{/each}}`).trimEnd();
  assert.equal(
    loop('{{join allGroups "/"}}:{{default variables.gpus 0}}'),
    "site:0 gpu/site:4 gpu/site:0 gpu/site:4",
  );
  assert.equal(loop('{{inGroup "gpu"}}/{{inGroup "site"}}'), "false/true true/true true/true true/true");
  assert.equal(loop('{{#each groups}}{{inGroup "gpu"}}{{/each}}'), "false true true true");
  assert.equal(loop('{{inGroup "gpu" @root.node}}'), "false false false false");
  assert.equal(loop("{{eq variables.rack ../variables.rack}}"), "true false true true");
  assert.equal(render('{{#each nodes}}{{/each}}{{inGroup "gpu"}}'), "false");
});

test("a misspelled name or an unclear value is an error with its cause and line", () => {
  const errors = {
    "{{#if variables.rakc}}{{/if}}": /"rakc": no node or group sets it/,
    "{{default variables.gpu 0}}": /"gpu": no node or group sets it \(did you mean gpus\?\)/,
    "{{#with variables}}{{#if rck}}{{/if}}{{/with}}": /did you mean rack/,
    "{{#if variable.rack}}{{/if}}": /undefined variable "variable"/,
    "{{#if node.nome}}{{/if}}": /undefined variable "nome"/,
    "{{#if settings.infinband}}{{/if}}": /no such setting \(did you mean infiniband\?\)/,
    "{{#if settings.infiniband.ib0.mut}}{{/if}}": /"mut": templates have no such setting/,
    "{{#if settings.bmc}}{{/if}}": /"bmc": templates have no such setting/,
    "{{settings.root}}": /"root": this setting is not set/,
    "{{variables.gpus}}": /"gpus": it is not set for the node/,
    "{{default variables.later variables.gpus}}": /"gpus": it is not set/,
    "{{#each nodes}}{{variables.gpus}}{{/each}}": /it is not set for n1/,
    '{{inGroup "gpus"}}': /there is no group "gpus" \(did you mean gpu\?\)/,
    '{{inGroup "gpu" "n2"}}': /must be a node/,
    "{{#if variables.answer}}{{/if}}": /"no", which would count as true/,
    "{{#each variables.rack}}{{/each}}": /"rack" is not a list/,
    "{{gt variables.rack 1}}": /expected a number, got "r1"/,
    "{{eq variables.tools 1}}": /got a list/,
    "{{default variables.tools 1}}": /got a list/,
    "{{eq 1}}": /eq takes 2 arguments/,
    "{{#eq 1 2}}{{/eq}}": /eq is not a block/,
  };
  for (const [source, message] of Object.entries(errors))
    assert.throws(() => render(`\n${source}`), new RegExp(`${message.source}.* - 2:\\d+$`), source);
});

test("templates from before the functions give the same text", () => {
  assert.equal(render("{{#with settings.disks}}{{#default}}{{bus}}{{/default}}{{/with}}"), "nvme");
  assert.equal(render('{{#if (lookup settings "vlans")}}?{{/if}}{{#if domain}}?{{/if}}'), "");
  assert.equal(
    render("{{json node}} {{json nodes.[0]}} {{json settings}}", "n2"),
    '{"name":"n2"} {"name":"n1","ip":"10.0.0.1","hostKey":"k","addresses":[]} {}',
  );
});

test("a sample finds a variable that one node in the middle lacks", () => {
  const source = '{{#each nodes}}{{#if (inGroup "gpu")}}{{variables.gpus}}{{/if}}{{/each}}';
  const sample = compileProgram(source, siteDialect).sampler();
  for (const name of ["n1", "n2"]) assert.throws(() => sample(viewOf(name)), /not set for n3/);
});
