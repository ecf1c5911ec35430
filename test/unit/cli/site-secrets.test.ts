import assert from "node:assert/strict";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { readSite } from "../../../server/cli/site-directory.ts";
import { readCluster } from "../../../server/state/inventory/file/read-cluster.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { writeSiteFiles } from "../../support/inventory/site-checkout.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { provision } from "./in-process.ts";

const password = "Plum-4471";
const withFiles = (files = "") =>
  `nodes: {n1: {macs: ["52:54:00:00:00:01"], settings: {files: {/etc: {from: etc}, ${files}}}}}`;

/** Writes a checkout, and returns its directory. */
function checkout(t: TestContext, cluster: string, files: Record<string, string>, modes = {}, umask = 0o022) {
  const site = temporaryDirectory(t);
  for (const [name, text] of Object.entries({ ...files, "cluster.yaml": `version: 1\n${cluster}\n` })) {
    mkdirSync(dirname(join(site, name)), { recursive: true });
    writeFileSync(join(site, name), text);
    chmodSync(join(site, name), 0o666 & ~umask);
    chmodSync(dirname(join(site, name)), 0o777 & ~umask);
  }
  for (const [name, mode] of Object.entries<number>(modes)) chmodSync(join(site, name), mode);
  return site;
}

/** Returns the errors that a head without nodes finds in a checkout. */
async function check(...site: Parameters<typeof checkout>): Promise<string> {
  const { stdout } = await provision(["site", "check", checkout(...site), "--json"]);
  assert.ok(!stdout.includes(password), stdout);
  return JSON.parse(stdout)
    .errors.map(({ message }) => message)
    .join("\n");
}

/** Reads a checkout as the client and then the head do. */
async function read(...site: Parameters<typeof checkout>) {
  const { text, file, sources } = await readSite(checkout(...site));
  const { description, errors: details, warnings } = readCluster(text, file, sources);
  const errors = details.map(({ message }) => message).join("\n");
  assert.ok(!errors.includes(password), errors);
  return { settings: description.nodes[0]?.settings, errors, details, warnings };
}

test("the leftovers of editors and merges are not installed", async (t) => {
  const leftovers =
    "a.conf~ a.conf.~2~ #a.conf# .#a.conf .a.conf.swp .a.conf.swo a.conf.orig a.conf.rej a.conf.bak a.conf.save.1 a_LOCAL_412.conf";
  const names = [...leftovers.split(" "), "a.conf", "data.bak"];
  const { settings } = await read(
    t,
    withFiles(),
    Object.fromEntries(names.map((name) => [`etc/${name}`, "x"])),
  );
  assert.deepEqual(Object.keys(settings.files), ["/etc/a.conf", "/etc/data.bak"]);
});

test("a copy of a secret needs an explicit mark", async (t) => {
  const marked = "/etc/db.conf: {secret: true}";
  const copies = [
    "db.conf.2026",
    "db copy.conf",
    "db (2).conf",
    "old-db.conf",
    "db.conf.old2",
    "db.conf-ada.bak",
  ];
  for (const [name, text, message] of [
    ["notes", `${password}\n`, /has the content of the secret \/etc\/db.conf/],
    ["db.conf.ada", `${password}\nport=1\n`, /may be a copy/],
    ...copies.map((copy) => [copy, "old", /may be a copy/]),
  ]) {
    const files = { "etc/db.conf": password, [`etc/${name}`]: text };
    assert.match(await check(t, withFiles(marked), files), message);
    assert.equal(await check(t, withFiles(`${marked}, "/etc/${name}": {secret: false}`), files), "");
  }
  const unrelated = {
    "etc/db.conf": password,
    "etc/db.conf.pub": "a",
    "etc/db.conf.md": "How to change db.conf",
    "etc/db.crt": "b",
    "etc/mariadb.conf": "c",
  };
  assert.equal(await check(t, withFiles(marked), unrelated), "");
});

test("a file is refused only if it is stricter than another file of the site", async (t) => {
  const files = { "etc/a": "a", "etc/b": "b", "etc/own/c": "c" };
  const errors = (modes, umask = 0o022, entries = "") => check(t, withFiles(entries), files, modes, umask);
  for (const umask of [0o002, 0o027, 0o077]) assert.equal(await errors({}, umask), "");
  for (const modes of [{ "etc/own/c": 0o640 }, { "etc/own/c": 0o700 }, { "etc/own": 0o700 }]) {
    assert.match(
      await errors(modes),
      /^.* etc\/own\/c has stricter permissions.*set secret to true, or to false.*$/,
    );
    for (const fields of ["secret: true", "secret: false", "mode: 0644"])
      assert.equal(await errors(modes, 0o022, `/etc/own/c: {${fields}}`), "");
  }
  assert.match(await errors({ "etc/a": 0o600 }, 0o027), /^.* etc\/a has stricter permissions.*$/);
  assert.match(await errors({ "etc/a": 0o600, "cluster.yaml": 0o600 }), /^.* etc\/a has stricter.*chmod$/);
  assert.equal(await errors({ "cluster.yaml": 0o600 }), "");
  // A pull under the umask 022 has written these files.
  const pulled = { "cluster.yaml": 0o644, "etc/a": 0o644, "etc/b": 0o644, "etc/own/c": 0o644 };
  assert.equal(await errors(pulled, 0o027), "");
});

test("a mode stands in for the mark only if no node gets a public one", async (t) => {
  const errors = (mode: string) => {
    const cluster = `groups: {a: {settings: {files: {/etc: {from: etc, mode: "0600"}}}}}
nodes: {n1: {macs: ["52:54:00:00:00:01"], groups: [a]}, n2: {macs: ["52:54:00:00:00:02"], groups: [a], settings: {files: {/etc/ldap: {mode: "${mode}"}}}}}`;
    return check(t, cluster, { "etc/ldap": `bindpw ${password}` });
  };
  assert.equal(await errors("0640"), "");
  assert.match(await errors("0644"), /holds a password/);
});

test("no diff shows a file with a private mode", async (t) => {
  const { directory, run } = offlineHead(t);
  const site = join(directory, "site");
  const write = (files: string) =>
    writeSiteFiles(site, { "cluster.yaml": `version: 1\ngroups: {compute: {}}\n${withFiles(files)}` });
  writeSiteFiles(site, { "etc/db": `user\n${password}\n` });
  assert.match((await run("plan", write("/etc/db: {secret: false}"))).stdout, /Plum/);
  for (const words of [
    ["apply", write('/etc/db: {mode: "0600"}')],
    ["history", "1"],
  ])
    assert.doesNotMatch((await run(...words)).stdout, /Plum/);
});

test("a mark protects only the nodes that inherit it", async (t) => {
  const cluster = (
    groups: string,
  ) => `groups: {a: {settings: {files: {/etc/db: {secret: true}}}}, b: {settings: {files: {/etc: {from: etc}}}}}
nodes: {n1: {macs: ["52:54:00:00:00:01"], groups: [a, b]}, n2: {macs: ["52:54:00:00:00:02"], groups: [${groups}]}}`;
  assert.equal(await check(t, cluster("a, b"), { "etc/db": password }, { "etc/db": 0o600 }), "");
  assert.match(await check(t, cluster("b"), { "etc/db": password }), /has the content of the secret/);
});

test("a secret does not take over the public mode of its directory", async (t) => {
  const cluster =
    "nodes: {n1: {settings: {files: {/etc: {from: etc, mode: 0644}, /etc/db: {secret: true}}}}}";
  const { settings } = await read(t, cluster, { "etc/db": password });
  assert.deepEqual(settings.files["/etc/db"], { content: password, secret: true });
});

test("a file that is locked, not fetched or in conflict is refused", async (t) => {
  const unavailable = "content-unavailable";
  for (const [text, message, code] of [
    ["\0GITCRYPT\0abc", /encrypted by git-crypt/, unavailable],
    ["$ANSIBLE_VAULT;1.1;AES256\n6162", /ansible-vault/, unavailable],
    ['{"sops": {"mac": "ENC[AES256_GCM,data:YQ==,type:str]"}}', /sops/, unavailable],
    ["version https://git-lfs.github.com/spec/v1\n", /LFS pointer/, unavailable],
    [`a\n<<<<<<< HEAD\n${password}\n=======\nb\n>>>>>>> topic\n`, /etc\/a:2 has the markers/],
  ]) {
    const { errors, details } = await read(t, withFiles("/etc/a: {secret: true}"), { "etc/a": text });
    assert.match(errors, message);
    assert.deepEqual(
      details.map(({ reason }) => reason?.code),
      [code],
    );
  }
  const files = { "etc/a": "$ANSIBLE_VAULT;1.1;AES256\n", "etc/motd.hbs": "Title\n=======\n{{node.name}}" };
  const { errors, warnings } = await read(t, withFiles("/etc/a: {secret: false}"), files);
  assert.equal(errors, "");
  assert.match(String(warnings), /motd.hbs: from installs this file without rendering/);
});

test("a secret is installed as ciphertext only if its name says so", async (t) => {
  const errors = async (name: string, fields = "secret: true") =>
    (
      await read(t, withFiles(`/etc/${name}: {${fields}}`), {
        [`etc/${name}`]: "$ANSIBLE_VAULT;1.1;AES256\n",
      })
    ).errors;
  for (const name of [".vault-token", "vault.hcl", "age.key", "gpg-passphrase", "default/vault"])
    assert.match(await errors(name), /still encrypted/, name);
  for (const name of ["munge.key", "krb5.keytab"])
    assert.match(await errors(name, 'mode: "0400"'), /still encrypted/, name);
  for (const name of ["token.age", "munge.key.enc", "db.sops.yaml", "vault.yml"])
    assert.equal(await errors(name), "");
});

test("no diff shows the template of a file with a private mode", async (t) => {
  const { directory, run } = offlineHead(t);
  const write = (fields: string) =>
    writeSiteFiles(join(directory, "site"), {
      "cluster.yaml": `version: 1\ngroups: {compute: {settings: {files: {/db: {template: db, mode: "0600", ${fields}}}}}}`,
      "templates/db.hbs": password,
    });
  assert.match((await run("plan", write("secret: false"))).stdout, /Plum/);
  assert.doesNotMatch((await run("apply", write(""))).stdout, /Plum/);
  assert.doesNotMatch((await run("history", "1")).stdout, /Plum/);
});

test("a BMC password can come from a file, and is in no error", async (t) => {
  const bmc = (value: string) => `nodes:\n n1:\n  settings:\n   bmc:\n    password: ${value}`;
  for (const text of [password, `${password}\n \n`, `\uFEFF${password}\r\n`])
    assert.deepEqual((await read(t, bmc("{from: pw}"), { pw: text })).settings, { bmc: { password } });
  assert.match((await read(t, bmc("{from: pw}"), { pw: `${password}\nb\n` })).errors, /on one line/);
  assert.match((await read(t, bmc("{from: d}"), { "d/pw": password })).errors, /is a directory/);
  for (const start of ["*", "|", ">", "@", "!a!", "]"])
    assert.notEqual((await read(t, bmc(start + password), {})).errors, "");
});

test("apply keeps BMC secrets, and refuses to lose or publish another secret", async (t) => {
  const head = offlineHead(t);
  const file = (files = "") =>
    head.write(
      "c.yaml",
      `version: 1\ngroups: {a: {}}\nnodes: {n2: {macs: ["52:54:00:00:00:01"], groups: [a], settings: {files: {${files}}}}}`,
    );
  const stored = async () => (await head.run("export", "--secrets")).stdout;
  await head.run("add-group", "a", "--setting", `bmc.kgKey=@${head.write("kg", "Fig-key")}`);
  await head.run("add-node", "n1", "--mac", "52:54:00:00:00:01");
  await head.run("set-node", "n1", "--setting", `bmc.password=@${head.write("pw", "Pear-1")}`);
  await head.run("apply", file(`/k: {content: ${password}, secret: true}`), "--yes");
  assert.match(await stored(), /Fig-key.*n2.*Pear-1/s);

  assert.match(await head.failure("apply", file()), /would remove secrets: \/k/);
  assert.match(await head.failure("apply", file("/k: {owner: adm}"), "--merge"), /is secret now/);
  assert.match(
    await head.failure("plan", file(`/moved: {content: ${password}}`)),
    /has the content of the secret/,
  );
  assert.match((await head.run("rollback", "2", "--dry-run")).stderr, /\/k of n/);
  await head.run("set-node", "n2", "--setting", `bmc.password=@${head.write("pw", "Pear-2")}`);
  assert.match((await head.run("rollback", "4", "--dry-run")).stderr, /bmc.password of n2/);
  assert.ok((await stored()).includes(password));

  await head.run("set-node", "n2", "--unset", "bmc.password");
  assert.match(await head.failure("apply", file(), "--yes"), /would remove secrets: \/k/);
  assert.match(await head.failure("apply", file("/k: {content: new}"), "--yes", "--force"), /is secret now/);
  await head.run("apply", file("/k: null"), "--yes");
  assert.doesNotMatch((await stored()) + (await head.run("history", "--json")).stdout, /Pear-|Plum-/);

  await head.run("apply", file("/late: {content: Lime-9}"));
  await head.run("set-node", "n2", "--setting", "files./late.secret=true");
  assert.doesNotMatch((await head.run("history", "--json")).stdout, /Lime-9/);
  assert.match(await head.failure("rollback", "8", "--yes"), /would publish secrets/);
  await head.run("apply", file(), "--yes", "--force");
  for (const word of ["--json", "8"]) assert.doesNotMatch((await head.run("history", word)).stdout, /Lime-9/);
});
