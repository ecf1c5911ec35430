import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { writeSiteFiles } from "../../support/inventory/site-checkout.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { root } from "../docs/markdown.ts";
import { provision } from "./in-process.ts";

const example = join(root, "examples/site");
const encrypted = Buffer.from("\0GITCRYPT\0\xff\xfe", "latin1");
const configuration =
  "interface: eth1\naddress: 10.0.1.1\nsubnet: 10.0.1.0/24\npool: 10.0.1.200-10.0.1.250\n";
const cluster = (...nodes: string[]) => ({ "cluster.yaml": `version: 1\nnodes:\n  ${nodes.join("\n  ")}\n` });

async function check(t: TestContext, files: Record<string, string | Buffer>, base?: string) {
  const site = join(temporaryDirectory(t), "site");
  if (base !== undefined) cpSync(base, site, { recursive: true });
  writeSiteFiles(site, files);
  const flags = "provision.yaml" in files ? ["--config", join(site, "provision.yaml")] : [];
  const { status, stdout, stderr } = await provision(["site", "check", site, "--json", ...flags]);
  assert.equal(stderr, "");
  const { valid, errors, notChecked } = JSON.parse(stdout);
  assert.deepEqual([status, valid], errors.length === 0 ? [0, true] : [2, false]);
  return {
    places: errors.map(({ file, line }) => `${relative(site, file)}:${line}`).sort(),
    causes: errors.map(({ message }) => message).join("\n"),
    gaps: notChecked.map(({ subject, reason }) => `${subject}: ${reason}`).join("\n"),
  };
}

test("the example passes in a process that may neither write, start programs nor use the network", async () => {
  const command = [join(root, "server/cli/main.ts"), "site", "check"];
  const env = { PROVISION_CONFIG: "/nonexistent" };
  const { stdout } = await execa(process.execPath, ["--permission", "--allow-fs-read=*", ...command], {
    cwd: example,
    env,
  });
  assert.match(
    stdout,
    /^not checked:\n {2}slurm.conf: [^]*images.d\/site: [^]*visudo[^]*\nno errors found for 3 nodes$/,
  );
});

test("one run finds a broken template and image definition, and lists slurm.conf", async (t) => {
  const files = {
    "templates/motd.hbs": "Welcome\n{{variables.sitename}}\n",
    "templates/firewall.hbs": "\n\n{{#if}",
    "images.d/site/image.yaml": "from: debian-13\npackages: a: b\n",
    "images.d/other/image.yaml": "from: site\n\npackage: [vim]\n",
    "slurm.conf": "MaxTme=1\nPartitionName=a Nodes=n009\n",
  };
  const { places, causes, gaps } = await check(t, files, example);
  assert.deepEqual(places, [
    "images.d/site/image.yaml:2",
    "slurm.conf:2",
    "templates/firewall.hbs:3",
    "templates/motd.hbs:2",
  ]);
  assert.match(causes, /undefined variable "variables.sitename"|undefined variable "sitename"/);
  assert.match(gaps, /^slurm.conf: /m);
});

test("templates are rendered for every node", async (t) => {
  const files = "files: {/etc/a: {template: a}}";
  const nodes = cluster(
    `n[1-9]: {settings: {${files}, variables: {rack: r1}}}`,
    `x1: {settings: {${files}}}`,
  );
  assert.match(
    (await check(t, { ...nodes, "templates/a.hbs": "{{variables.rack}}" })).causes,
    /not set.*\(x1\)$/,
  );
  assert.deepEqual((await check(t, { ...nodes, "templates/b.hbs": "" })).places, ["cluster.yaml:3"]);
  const onHead = await check(t, nodes);
  assert.equal(onHead.causes, "");
  assert.match(onHead.gaps, /^templates\/a.hbs: /);
});

test("the errors of the cluster file and its references have their lines", async (t) => {
  const { places, gaps } = await check(t, {
    ...cluster(
      "n1: {ip: 10.0.1.2}",
      "n2: {ip: 10.0.1.2}",
      "n3: {mac: x}",
      "n4: {settings: {files: {/a: {from: a}, /b: {from: b.conf}}}}",
    ),
    "b.conf": "\n<<<<<<< a\n=======\n>>>>>>> b\n",
  });
  assert.deepEqual(places, ["b.conf:2", "cluster.yaml:4", "cluster.yaml:5", "cluster.yaml:6"]);
  assert.match(gaps, /^the files of the nodes: /);
  assert.deepEqual((await check(t, cluster("n1: a: b"))).places, ["cluster.yaml:3"]);
});

test("absent and encrypted secrets are listed, and the rest is still checked", async (t) => {
  const files = {
    "/etc/a": { from: "absent", secret: true },
    "/etc/ssh/ssh_host_rsa_key": { from: "locked", secret: true },
    "/etc/c": { template: "absent", secret: true },
    "/etc/d": { template: "locked", secret: true },
    "/etc/e": { secret: true },
    "/etc/f": { template: "broken" },
    "/etc/keys": { from: "keys", secret: true },
    "/etc/keys/one": { owner: "daemon" },
  };
  const bmc = { address: "10.1.0.1", user: "admin", password: { from: "password" } };
  const { places, causes, gaps } = await check(t, {
    ...cluster(`n1: ${JSON.stringify({ settings: { files, bmc } })}`),
    locked: encrypted,
    "slurmdbd.conf": encrypted,
    "templates/locked.hbs": encrypted,
    "templates/broken.hbs": "{{nod.name}}",
  });
  assert.deepEqual(places, ["templates/broken.hbs:1"], causes);
  for (const name of [
    "read absent",
    "locked is still",
    "absent.hbs",
    "locked.hbs",
    "/etc/e",
    "read password",
    "slurmdbd.conf",
  ])
    assert.equal(gaps.split(name).length, 2, `${name} in ${gaps}`);
});

test("addresses and exports are checked only against a given configuration", async (t) => {
  const site = cluster(
    "n1: {ip: 10.0.1.201}",
    "n2: {settings: {mounts: {/data: {source: 'head:/data'}}}}",
    "n3: {settings: {mounts: {/home: {options: [noatime]}}}}",
  );
  const without = await check(t, site);
  assert.equal(without.causes, "");
  assert.match(without.gaps, /configuration/);
  const given = await check(t, { ...site, "provision.yaml": configuration });
  assert.deepEqual(given.places, ["cluster.yaml:3", "cluster.yaml:4", "cluster.yaml:5"]);
  assert.deepEqual((await check(t, { ...site, "provision.yaml": `${configuration}prots: 1\n` })).places, [
    "provision.yaml:5",
  ]);
  assert.equal(
    (await check(t, { "cluster.yaml": readFileSync(join(root, "vagrant/cabinet.yaml")) })).causes,
    "",
  );
});
