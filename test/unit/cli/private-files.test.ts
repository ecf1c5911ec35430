import assert from "node:assert/strict";
import { appendFileSync, chmodSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readableSecrets } from "../../../server/state/inventory/file-access.ts";
import { contentOf } from "../../../server/state/model/settings/file-content.ts";
import { secretKindOf } from "../../../server/state/model/settings/secret-kinds.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { writeSiteFiles } from "../../support/inventory/site-checkout.ts";
import { storeUnchecked } from "../../support/inventory/unchecked-files.ts";

const sssd = (password: string) => `[domain/site]\nldap_default_authtok = ${password}\n`;
const flags = (...settings: string[]) => settings.flatMap((setting) => ["--setting", setting]);

/** Returns a head with the node n1 in the group compute. */
async function scene(t: TestContext) {
  const head = offlineHead(t);
  await head.run("add-node", "n1", "--mac", "52:54:00:00:00:01", "--group", "compute");
  return {
    ...head,
    local: (name: string, text: string, mode = 0o600) => {
      chmodSync(head.write(name, text), mode);
      return join(head.directory, name);
    },
    modeOf: async (path: string) => (await head.json("render", "n1", "--file", path)).files[0].mode,
    /** Writes a site in which compute has these files. */
    site: (files: string, others = {}, group = "compute") =>
      writeSiteFiles(join(head.directory, "site"), {
        "cluster.yaml": `version: 1\ngroups: {${group}: {settings: {files: {${files}}}}}\nnodes: {n1: {macs: ["52:54:00:00:00:01"], groups: [${group}]}}`,
        ...others,
      }),
    /** Returns the output of the commands that show the inventory or the first change after the node's. */
    everything: async () => {
      const commands = ["export", "show-node n1 --origins", "show-group compute", "render n1", "history 2"];
      let text = "";
      for (const line of commands) text += (await head.run(...line.split(" "))).stdout;
      return text;
    },
  };
}

test("a well-known secret is private on the nodes and in every output, whatever the mode of its source", async (t) => {
  const { run, failure, local, modeOf, everything } = await scene(t);
  const content = `files./etc/sssd.conf.content=@${local("sssd.conf", sssd("Plum"), 0o644)}`;
  assert.match(
    await failure("set-group", "compute", ...flags(content, "files./etc/sssd.conf.mode=0644")),
    /holds a password; set secret to true, or to false/,
  );
  await run("set-group", "compute", ...flags(content));
  assert.equal(await modeOf("/etc/sssd.conf"), "0600");
  assert.doesNotMatch(await everything(), /Plum/);
  await run("set-group", "compute", ...flags("files./etc/sssd.conf.secret=false"));
  assert.equal(await modeOf("/etc/sssd.conf"), "0644");
  assert.match((await run("export")).stdout, /Plum/);
});

test("a site's secrets are private as a file, a program or a template, and apply a second time without a change", async (t) => {
  const { run, json, site, modeOf } = await scene(t);
  const directory = site("/a: {from: a}, /b: {from: b}, /c: {template: c}", {
    a: sssd("Plum"),
    b: `#!/bin/sh\n${sssd("Plum2")}`,
    "templates/c.hbs": sssd("Plum{{node.name}}"),
  });
  chmodSync(join(directory, "b"), 0o755);
  assert.doesNotMatch((await run("apply", directory, "--yes")).stdout, /Plum/);
  assert.deepEqual([await modeOf("/a"), await modeOf("/b"), await modeOf("/c")], ["0600", "0700", "0600"]);
  assert.deepEqual((await json("plan", directory)).groups, []);
});

test("a source that others cannot read needs a mark or a mode, once", async (t) => {
  const { run, failure, local, site, modeOf } = await scene(t);
  const content = (path: string, text: string) => `files.${path}.content=@${local("token", text)}`;
  assert.match(
    await failure("set-node", "n1", ...flags(content("/a", "first"))),
    /other users cannot read the local file; set secret to true, or to false/,
  );
  for (const [path, field, mode] of [
    ["/a", "secret=true", "0600"],
    ["/b", "secret=false", "0644"],
    ["/c", "mode=0640", "0640"],
  ]) {
    await run("set-group", "compute", ...flags(content(path, `old${path}`), `files.${path}.${field}`));
    await run("set-node", "n1", ...flags(content(path, `new${path}`)));
    assert.equal(await modeOf(path), mode);
  }
  assert.match(
    await failure("set-node", "n1", "--remove-group", "compute"),
    /is secret now.*is private now/s,
  );
  const directory = site("/t: {template: t}", { "templates/t.hbs": "text" });
  chmodSync(join(directory, "templates/t.hbs"), 0o600);
  assert.match(await failure("plan", directory), /other users cannot read templates\/t.hbs/);
});

test("the templates in the head's own directory are examined too", async (t) => {
  const { run, failure, config, directory, modeOf } = await scene(t);
  const templates = writeSiteFiles(join(directory, "own"), { "key.hbs": sssd("Plum"), "strict.hbs": "text" });
  chmodSync(join(templates, "strict.hbs"), 0o600);
  appendFileSync(config, `templates: ${templates}\n`);
  await run("set-node", "n1", ...flags("files./key.template=key"));
  assert.equal(await modeOf("/key"), "0600");
  assert.match(
    await failure("set-node", "n1", ...flags("files./a.template=strict")),
    /other users cannot read/,
  );
});

test("a file with a private mode is in no output or copy, and survives an export", async (t) => {
  const { run, write, everything } = await scene(t);
  await run("set-node", "n1", ...flags("files./etc/wg0.conf={content: Plum-4471, mode: 0600}"));
  assert.doesNotMatch(await everything(), /Plum/);
  assert.match((await run("add-node", "n2", "--like", "n1")).stderr, /wg0\.conf/);
  const file = write("cluster.yaml", (await run("export")).stdout);
  await run("apply", file);
  assert.match(await offlineHead(t).failure("apply", file), /content only if secrets are requested/);
  assert.equal((await run("export", "--secrets")).stdout.match(/Plum/g)?.length, 1);
  assert.match((await run("export", "--secrets")).stdout, /n1:.*Plum.*n2:/s);
});

test("a stored secret that all users can read keeps its mode, and is hidden and reported until that is stated", async (t) => {
  const { run, json, failure, withCore, site, write, modeOf, everything } = await scene(t);
  await withCore((core) => storeUnchecked(core, "compute", { "/s": { content: sssd("Plum") } }));
  const reported = () => withCore(({ directory }) => readableSecrets(directory));
  assert.deepEqual(await reported(), [{ path: "/s", kind: "a password", nodes: ["n1"] }]);
  assert.doesNotMatch(await everything(), /Plum/);
  const inline = (password: string) => `/s: {content: ${JSON.stringify(sssd(password))}}`;
  assert.deepEqual((await json("plan", site(inline("Plum")))).groups, []);
  assert.deepEqual((await json("plan", write("export.yaml", (await run("export")).stdout))).groups, []);
  await run("apply", site(inline("Plum"), {}, "renamed"), "--yes");
  await run("add-node", "n2", "--group", "renamed");
  assert.equal(await modeOf("/s"), "0644");

  const newContent = flags(`files./s.content=${sssd("Pear")}`);
  assert.match(await failure("set-group", "renamed", ...newContent), /holds a password/);
  await run("set-group", "renamed", ...flags("files./s.mode=0644"));
  await run("set-group", "renamed", ...newContent);
  assert.deepEqual(await reported(), []);
  await run("set-group", "renamed", "--unset", "files./s");
  assert.match(await failure("rollback", "2", "--yes"), /would publish secrets: \/s/);
});

test("a file replaces /etc/hosts or an account file only if its entry says so", async (t) => {
  const { run, failure, site } = await scene(t);
  assert.match(
    await failure("set-group", "compute", ...flags("files./etc/hosts.content=192.0.2.50 db")),
    /hosts\.NAME=ADDRESS, or set replacesGenerated/,
  );
  for (const name of ["passwd", "group", "shadow", "gshadow"])
    assert.match(
      await failure("set-node", "n1", ...flags(`files./etc/${name}.content=a`)),
      /add users on the head/,
    );
  for (const entry of ["/etc/hosts: {template: h}", "/etc: {from: etc}", "/etc/hosts: {link: /shared/hosts}"])
    assert.match(
      await failure("plan", site(entry, { "templates/h.hbs": "a", "etc/hosts": "a" })),
      /would replace the generated file/,
    );
  await run("set-node", "n1", ...flags("files./etc/hosts={content: mine, replacesGenerated: true}"));
  assert.equal((await run("render", "n1", "--file", "/etc/hosts")).stdout.trim(), "mine");
});

test("a stored /etc/hosts can be edited and applied without that", async (t) => {
  const { run, withCore, site, write } = await scene(t);
  await withCore((core) => storeUnchecked(core, "compute", { "/etc/hosts": { content: "first" } }));
  await run("set-group", "compute", ...flags("files./etc/hosts.content=second"));
  await run("apply", site("/etc/hosts: {content: third}"), "--yes");
  await run("add-node", "n2", "--group", "compute");
  assert.equal((await run("render", "n2", "--file", "/etc/hosts")).stdout.trim(), "third");
  const grown = `${(await run("export")).stdout.replace("third", "fourth")}  n3: {groups: [compute]}\n`;
  await run("apply", write("grown.yaml", grown), "--yes");
  assert.equal((await run("render", "n3", "--file", "/etc/hosts")).stdout.trim(), "fourth");
});

test("the setting hosts refuses a name that the generated file has, and an invalid address", async (t) => {
  const { failure } = await scene(t);
  for (const [setting, error] of [
    ["hosts.localhost=192.0.2.1", /is reserved/],
    ["hosts.n1=192.0.2.1", /is the name of a node/],
    ["hosts.N1=192.0.2.1", /is the name of a node/],
    ["hosts.db=192.0.2.1 other", /is not an IPv4 or IPv6 address/],
    ["hosts.two words=192.0.2.1", /is not a host name/],
  ])
    assert.match(await failure("set-group", "compute", ...flags(setting)), error);
});

test("no node can take a name that the setting hosts has", async (t) => {
  const { run, failure, write, directory } = await scene(t);
  await run("set-group", "compute", ...flags("hosts.db=192.0.2.1"));
  const error = /is also in the setting hosts of group compute; unset hosts\.db there first/;
  assert.match(await failure("add-node", "db"), error);
  assert.match(await failure("set-node", "n1", "--rename", "db"), error);
  // One change may replace the entry with the node.
  write("cluster.yaml", 'version: 1\nnodes: {db: {macs: ["52:54:00:00:00:01"]}}');
  await run("apply", join(directory, "cluster.yaml"), "--yes");
});

test("a well-known secret is recognized inside another format, and as editors save it", () => {
  const header = "-----BEGIN PRIVATE KEY-----";
  const key = `${header}\n${"MIIE".repeat(16)}\n`;
  const kindOf = (text: string, encoding?: BufferEncoding) =>
    secretKindOf("/a", contentOf(Buffer.from(text, encoding)));
  for (const text of [`\uFEFF${key}`, `key: |\r\n${key.replaceAll(/^/gm, "  ")}`, JSON.stringify({ key })])
    assert.equal(kindOf(text), "a private key");
  for (const text of ["\uFEFFbindpw Plum", "storagepass=Plum"]) assert.equal(kindOf(text), "a password");
  assert.equal(kindOf(`# Jörg\n${sssd("Plum")}`, "latin1"), "a password");
  assert.equal(kindOf(`anna:!!$6$${"a".repeat(20)}:1::`), "password hashes");
  assert.equal(kindOf(`grep -e '${header}' *.pem`), undefined);
  assert.equal(kindOf(`\xFFELF\0\n${key}`, "latin1"), undefined);
});

test("a private file of an image definition stays private on a head that gets it from an export", async (t) => {
  const { site, run, directory } = await scene(t);
  const token = "images.d/web/files/token";
  const checkout = site("", {
    "images.d/web/image.yaml": "from: debian-13\nfiles: files\n",
    [token]: "Plum",
  });
  chmodSync(join(checkout, token), 0o600);
  await run("apply", checkout, "--yes");
  await run("export", `${directory}/first/`, "--secrets");
  const other = offlineHead(t);
  await other.run("apply", `${directory}/first`, "--yes");
  await other.run("export", `${directory}/second/`, "--secrets");
  assert.equal(statSync(join(directory, "second", token)).mode & 0o777, 0o600);
});
