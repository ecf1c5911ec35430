import assert from "node:assert/strict";
import { appendFileSync, chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { clusterFile } from "../../../server/admin/use-cases/cluster.ts";
import { readSite } from "../../../server/cli/site-directory.ts";
import { AppError, formatError } from "../../../server/base/lib/errors.ts";
import { throwIfInvalid, readCluster } from "../../../server/state/inventory/file/read-cluster.ts";
import { readSettings } from "../../../server/state/model/settings/settings.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

function siteOf(t: TestContext) {
  const site = join(temporaryDirectory(t), "site");
  const write = (name: string, content: string | Uint8Array, mode = 0o600): void => {
    mkdirSync(dirname(join(site, name)), { recursive: true });
    writeFileSync(join(site, name), content);
    chmodSync(join(site, name), mode);
  };
  const describe = (files: string): void =>
    write("cluster.yaml", `version: 1\nnodes:\n  n1:\n    settings:\n      files: {${files}}\n`);
  /** Reads the site as the client and then the head do. */
  const read = async (files: string) => {
    describe(files);
    const { text, file, sources } = await readSite(site);
    const { description, errors, warnings } = readCluster(text, file, sources);
    throwIfInvalid(file, errors);
    return { files: description.nodes[0]?.settings?.files, warnings };
  };
  return { site, write, describe, read };
}

const key = "-----BEGIN RSA PRIVATE KEY-----\n";

test("a directory gives its files, programs and links, and other entries override them", async (t) => {
  const { site, write, read } = siteOf(t);
  write("tree/text", "\uFEFFa\r\n{{x}}");
  write("tree/.hidden/binary", Buffer.from([0, 255]));
  write("tree/run", "#!/bin/sh\r\n", 0o700);
  write("tree/key", key);
  for (const name of ["tree/omitted", "tree/replaced", "tree/.git/config", "tree/empty/.gitkeep"])
    write(name, "");
  symlinkSync("../../outside", join(site, "tree/link"));
  const { files, warnings } = await read(
    "/opt/key: {secret: true}, /opt/: {from: ./tree/, owner: adm}, /opt/omitted: null, /opt/replaced: {link: text}",
  );
  assert.deepEqual(files, {
    "/opt/.hidden/binary": { content: { base64: "AP8=" }, owner: "adm" },
    "/opt/key": { content: key, owner: "adm", secret: true },
    "/opt/link": { link: "../../outside" },
    "/opt/omitted": null,
    "/opt/replaced": { link: "text" },
    "/opt/run": { content: "#!/bin/sh\r\n", mode: "0755", owner: "adm" },
    "/opt/text": { content: "\uFEFFa\r\n{{x}}", owner: "adm" },
  });
  assert.deepEqual(warnings, ["./tree/run: a node cannot run this script, because its lines end in CRLF"]);
});

test("a program stays executable unless its own entry has a mode", async (t) => {
  const { write, read } = siteOf(t);
  write("bin/run", "x", 0o755);
  const { files = {} } = await read(`/: {from: bin, mode: 0640}, /a: {from: bin/run, mode: 0640},
        /b: {from: bin}, /b/run: {secret: true}, /c: {from: bin}, /c/run: {mode: 0600}`);
  assert.deepEqual(Object.fromEntries(Object.entries(files).map(([path, file]) => [path, file?.mode])), {
    "/run": "0750",
    "/a": "0640",
    "/b/run": "0700",
    "/c/run": "0600",
  });
});

test("a reference that cannot be used is an error with its line and cause", async (t) => {
  const { site, write, read } = siteOf(t);
  write("../outside", "x");
  write("key", key);
  write("large", Buffer.alloc(2 ** 20 + 1));
  write("full", Buffer.alloc(2 ** 20));
  mkdirSync(join(site, "empty"));
  symlinkSync("..", join(site, "up"));
  const nineTimes = Array.from({ length: 9 }, (_, at) => `/f${at}: {from: full}`).join(", ");
  const errors = {
    "/a: {from: missing}": /cannot read missing: no such file/,
    "/a: {from: ../outside}": /leads out of the directory/,
    "/a: {from: up/outside}": /leads out of the directory/,
    [`/a: {from: ${site}/key}`]: /expected a path relative/,
    "/a: {from: }": /expected the path of a file/,
    "/a: {from: empty}": /has no files/,
    "/a: {from: large}": /exceeds the limit of 1 MiB/,
    "/a: {from: key, content: x}": /cannot be combined with content/,
    [nineTimes]: /\/f8\.from: .* exceeds the limit of 8 MiB/,
  };
  for (const [files, message] of Object.entries(errors)) {
    const error = await read(files).catch((thrown: unknown) => thrown);
    assert.ok(error instanceof AppError, files);
    assert.match(
      error.errors.map(formatError).join("\n"),
      new RegExp(`^\\S+cluster.yaml:5:.*${message.source}.*$`),
    );
  }
});

test("the head does not open a reference that comes without its file", async (t) => {
  const { site, write } = siteOf(t);
  write("motd", "on the head");
  for (const from of ["motd", join(site, "motd")]) {
    const text = `version: 1\ngroups: {a: {settings: {files: {/a: {from: ${from}}}}}}`;
    assert.match(readCluster(text, join(site, "cluster.yaml")).errors[0]?.message ?? "", /was not sent/);
    assert.ok("errors" in readSettings({ files: { "/a": { from } } }));
  }
});

test("the hash of a plan covers the referenced files", () => {
  const textOf = (base64: string): string =>
    clusterFile({ text: "", file: "", sources: [{ from: "a", path: "", base64 }] }).text;
  assert.notEqual(textOf("AA=="), textOf("AQ=="));
});

test("a site's files survive export, deletion and rollback", async (t) => {
  const [head, { site, write, describe }] = [offlineHead(t), siteOf(t)];
  write("etc/binary", Buffer.from([0, 255]), 0o755);
  symlinkSync("binary", join(site, "etc/link"));
  describe("/etc: {from: etc}");
  await head.run("apply", site, "--yes");
  const exported = (await head.run("export")).stdout;
  assert.match(exported, /\/etc\/link: \{link: binary\}/);
  assert.match(
    (await head.run("plan", head.write("export.yaml", exported), "--json")).stdout,
    /"nodes": \[]/,
  );
  rmSync(join(site, "etc/binary"));
  await head.run("apply", site);
  assert.doesNotMatch((await head.run("export")).stdout, /AP8=/);
  await head.run("rollback", "1");
  assert.equal((await head.run("export")).stdout, exported);
});

test("a change is refused if it breaks the template of another node", async (t) => {
  const head = offlineHead(t);
  appendFileSync(head.config, `templates: ${head.directory}\n`);
  head.write("racks.hbs", "{{#each nodes}}{{variables.rack}}{{/each}}");
  head.write("gpu.hbs", '{{#if variables.gpu}}{{/if}}{{inGroup "spare"}}');
  await head.run("add-group", "spare");
  await head.run("add-node", "n2", "--setting", "variables.rack=b", "--setting", "variables.gpu=true");
  const files = 'files={"/a":{"template":"racks"},"/b":{"template":"gpu"}}';
  await head.run("add-node", "n1", "--setting", "variables.rack=a", "--setting", files);
  assert.match(await head.failure("add-node", "n3"), /racks\.hbs:1: .* not set for n3/);
  assert.match(await head.failure("remove-node", "n2"), /gpu\.hbs:1: .* no node or group sets it/);
  assert.match(await head.failure("remove-group", "spare"), /there is no group "spare"/);
  assert.deepEqual(await head.nodeNames(), ["n1", "n2"]);
});

test("links are validated, and a file whose name ends in .link keeps its commands", async (t) => {
  const head = offlineHead(t);
  const set = (setting: string) => head.run("set-node", "n1", "--setting", setting);
  const refusal = (setting: string) => head.failure("set-node", "n1", "--setting", setting);
  await head.run("add-node", "n1", "--setting", "files./a.link.content=x", "--setting", "files./d.link=/x");
  await set("files./b.link=null");
  await set('files./c.link={"link":"/dev/null"}');
  await head.run("set-node", "n1", "--unset", "files./a.link");
  assert.match(
    (await head.run("export")).stdout,
    /files: \{\/d: \{link: \/x\}, \/b\.link: null, \/c\.link: \{link: \/dev\/null\}\}/,
  );
  assert.match(await refusal("files./d.owner=adm"), /cannot be set for a link/);
  assert.match(await refusal("files./d/e.content=x"), /defined as a link/);
  assert.match(await refusal("files./etc/ssh.link=/x"), /\/etc\/ssh cannot be a link/);
  assert.match(await refusal("files./etc/passwd.link=/x"), /head's accounts/);
  assert.match(await refusal("files./e.from=x"), /only in a cluster file/);
});

test("a configuration file from Windows gets a warning", async (t) => {
  const { write, read } = siteOf(t);
  write("pam", "@include common-auth\r\n");
  write("sudo", "\uFEFFada ALL=ALL\n");
  const { warnings } = await read("/etc/pam.d/sshd: {from: pam}, /etc/sudoers.d/site: {from: sudo}");
  assert.match(String(warnings), /^pam: .* end in CRLF.*,sudo: .* byte order mark/);
});

test("the settings that boot=local leaves unused get a warning", async (t) => {
  const head = offlineHead(t);
  await head.run("add-group", "store", "--setting", "files./etc/motd.content=x");
  await head.run("add-node", "s1", "--group", "store", "--setting", "variables.rack=a");
  const warning = /boot=local does not get these settings: files \(s1\)/;
  const file = head.write("local.yaml", "version: 1\ngroups: {store: {settings: {boot: local}}}\n");
  assert.match((await head.run("plan", file, "--merge")).stderr, warning);
  assert.match((await head.run("set-node", "s1", "--setting", "boot=local")).stderr, warning);
  assert.equal((await head.run("set-node", "s1", "--setting", "files./etc/motd=null")).stderr, "");
});

test("an option that sshd does not know gets a warning", async (t) => {
  const head = offlineHead(t);
  await head.run("add-group", "login");
  await head.run("add-node", "n1", "--group", "login");
  const warnings = async (text: string, ...command: string[]): Promise<string> =>
    (await head.run(...command, "-n", "--setting", `files./etc/ssh/sshd_config.d/a.conf.content=${text}`))
      .stderr;
  const valid = "# Site\r\n\r\nport=22\r\nMatch Group a\n\tGSSAPIAuthentication yes\n";
  assert.match(
    await warnings(valid, "set-node", "n1"),
    /^.*not checked by sshd, because the image \S+ is not built \(n1\)\s*$/,
  );
  assert.match(
    await warnings(`${valid}PaswordAuthentication yes`, "set-node", "n1"),
    /a\.conf:6: sshd does not/,
  );
  assert.match(await warnings("\uFEFFPort 22", "set-group", "login"), /a\.conf:1: .*\(@login\)/);
});
