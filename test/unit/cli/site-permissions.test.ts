import assert from "node:assert/strict";
import { chmodSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { privateFilesOf } from "../../../server/nodes/image/edit/private-files.ts";
import { filesOf } from "../../../server/state/inventory/file-access.ts";
import { isPrivateFile, secretKindOf } from "../../../server/state/model/settings/secret-kinds.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { writeSiteFiles } from "../../support/inventory/site-checkout.ts";

const key = "-----BEGIN PRIVATE KEY-----\nPlum\n";

function scene(t: TestContext) {
  const head = offlineHead(t);
  const site = join(head.directory, "site");
  return {
    ...head,
    site,
    /** Writes a cluster file in which the group of these nodes has these files. */
    describe: (files: string, mode = 0o644, nodes = "n1") =>
      writeSiteFiles(
        site,
        {
          "cluster.yaml": `version: 1\ngroups: {a: {settings: {files: {${files}}}}}\nnodes: {"${nodes}": {groups: [a]}}`,
        },
        mode,
      ),
    save: (files: Record<string, string>, mode = 0o644) => writeSiteFiles(site, files, mode),
    /** Returns for each path whether its file on n1 is private. */
    arePrivate: (...paths: string[]) =>
      head.withCore(({ directory }) => {
        const files = filesOf(directory.byName("n1"), directory);
        return paths.map((path) => isPrivateFile(path, { ...files[path], content: undefined }));
      }),
  };
}

test("a private file is refused whatever the mode of the cluster file", async (t) => {
  const { describe, save, failure } = scene(t);
  save({ "files/cifs": "password=Plum" }, 0o600);
  save({ "templates/issue.hbs": "text" }, 0o640);
  for (const mode of [0o600, 0o640, 0o644]) {
    const error = await failure("apply", describe("/etc: {from: files}", mode), "--yes");
    assert.match(error, /files\/cifs has stricter permissions/);
    assert.doesNotMatch(error, /Plum/);
  }
});

test("a site that only its owner can read is applied without printing its content", async (t) => {
  const { describe, save, run, json, arePrivate, site } = scene(t);
  describe("/etc: {from: files}, /issue: {template: issue}", 0o600);
  for (const text of ["Plum", "Pear"]) {
    save({ "files/motd": text, "templates/issue.hbs": text, "cgroup.conf": `# ${text}` }, 0o600);
    assert.doesNotMatch(JSON.stringify(await json("plan", site)), /Plum|Pear/);
    const { stdout, stderr } = await run("apply", site, "--yes");
    assert.doesNotMatch(stdout, /Plum|Pear/);
    assert.match(stderr, /all users of a node can read \/etc\/motd/);
  }
  assert.deepEqual(await arePrivate("/etc/motd", "/issue"), [false, false]);
  assert.doesNotMatch((await run("plan", site)).stderr, /all users/);
});

test("a public file is updated from a stricter one, also for a node that the same change adds", async (t) => {
  const { describe, save, run, failure, arePrivate, site, directory } = scene(t);
  const files = "/etc: {from: files}, /issue: {template: issue}";
  save({ "files/motd": "old", "templates/issue.hbs": "old" });
  await run("apply", describe(files), "--yes");
  save({ "files/motd": "Friday", "templates/issue.hbs": "Monday" }, 0o640);
  assert.match((await run("apply", describe(files, 0o644, "n[1-2]"), "--yes")).stdout, /Friday.*Monday/s);
  save({ "files/motd": "Plum", "templates/issue.hbs": "Plum2" }, 0o600);
  assert.doesNotMatch((await run("apply", site, "--yes")).stdout, /Plum/);
  assert.deepEqual(await arePrivate("/etc/motd", "/issue"), [false, false]);
  await run("export", `${directory}/copy/`);

  save({ "files/motd": key, "templates/issue.hbs": `${key}2` }, 0o600);
  assert.doesNotMatch((await run("apply", site, "--yes")).stdout, /Plum/);
  assert.deepEqual(await arePrivate("/etc/motd", "/issue"), [true, true]);
  save({ "files/new": "text" }, 0o640);
  assert.match(await failure("plan", site), /files\/new has stricter permissions/);
});

test("a command renews a public file from one that only its owner can read", async (t) => {
  const { run, write, arePrivate } = scene(t);
  await run("add-node", "n1", "--setting", "files./etc/motd.content=old");
  const file = write("renewed", "Plum");
  chmodSync(file, 0o600);
  for (const flags of [["--dry-run"], []]) {
    const { stdout } = await run("set-node", "n1", "--setting", `files./etc/motd.content=@${file}`, ...flags);
    assert.doesNotMatch(stdout, /Plum/);
  }
  assert.deepEqual(await arePrivate("/etc/motd"), [false]);
});

test("a pull under the umask 027 does not hide a public file of an image definition, but the mode 0600 does", async (t) => {
  const { describe, save, run, site, directory } = scene(t);
  const name = (file: string) => `images.d/web/rootfs/${file}`;
  save({
    "images.d/web/image.yaml": "from: debian-13\n",
    [name("motd")]: "a",
    [name("db")]: "a",
    [name("token")]: "a",
  });
  await run("apply", describe("", 0o600), "--yes");
  save({ [name("motd")]: "b", [name("db")]: "password=b", [name("new")]: "b" }, 0o640);
  chmodSync(join(site, name("token")), 0o600);
  await run("apply", site, "--yes");
  await run("export", `${directory}/copy/`, "--secrets");
  const modes = ["motd", "db", "new", "token"].map(
    (file) => statSync(join(directory, "copy", name(file))).mode & 0o777,
  );
  assert.deepEqual(modes, [0o644, 0o600, 0o600, 0o600]);
});

test("a pull hides no public file that only resembles a password, and none of Slurm's standard files", async (t) => {
  const { describe, save, run, site, directory } = scene(t);
  const nsswitch = "images.d/web/rootfs/etc/nsswitch.conf";
  const files = { [nsswitch]: "passwd: files", "plugstack.conf": "# a", "acct_gather.conf": "Password=a" };
  save({ "images.d/web/image.yaml": "from: debian-13\n", ...files });
  await run("apply", describe(""), "--yes");
  save({ [nsswitch]: "passwd: files sss" }, 0o640);
  save({ "plugstack.conf": "# b", "acct_gather.conf": "Password=a" }, 0o600);
  await run("apply", site, "--yes");
  await run("export", `${directory}/copy/`, "--secrets");
  const modes = Object.keys(files).map((file) => statSync(join(directory, "copy", file)).mode & 0o777);
  assert.deepEqual(modes, [0o644, 0o644, 0o600]);
});

test("a private file stays private in the build of a definition that a pull under the umask 027 has added", async (t) => {
  const { describe, save, run, directory } = scene(t);
  save({ "images.d/web/image.yaml": "from: debian-13\n", "images.d/web/rootfs/motd": "a" }, 0o640);
  save({ "images.d/web/rootfs/license": "b" }, 0o600);
  await run("apply", describe(""), "--yes");
  await run("export", `${directory}/copy/`, "--secrets");
  assert.deepEqual(privateFilesOf(join(directory, "copy/images.d/web")), ["rootfs/license"]);
});

test("the consent for a directory does not cover a well-known secret in it", async (t) => {
  const { describe, save, run, failure, arePrivate } = scene(t);
  save({ "web/site.conf": "listen 443", "web/tls.key": key, "web/other.key": `${key}2` }, 0o640);
  const { stdout, stderr } = await run("apply", describe("/web: {from: web, secret: false}"), "--yes");
  assert.doesNotMatch(stdout, /Plum/);
  assert.match(stderr, /web\/tls.key holds a private key/);
  assert.deepEqual(await arePrivate("/web/site.conf", "/web/tls.key"), [false, true]);
  assert.match(
    await failure("plan", describe("/web: {from: web, secret: false, mode: 0644}")),
    /holds a private key/,
  );
  await run("apply", describe("/web: {from: web, secret: false}, /web/tls.key: {secret: false}"), "--yes");
  assert.deepEqual(await arePrivate("/web/tls.key", "/web/other.key"), [false, true]);
});

test("the passwords of common clients and cloud credentials are well-known secrets", () => {
  const aws = "a1/B".repeat(10);
  for (const [path, text] of [
    ["/root/.netrc", "machine git.example.org login ada password Plum\n"],
    ["/root/.netrc", "machine git.example.org\n  login ada\n  password Plum\n"],
    ["/root/.pgpass", "# host:port:database:user:password\ndb:5432:*:ada:Plum\n"],
    ["/root/.git-credentials", "https://ada:Plum@git.example.org\n"],
    ["/root/.aws/credentials", `[default]\r\naws_secret_access_key = ${aws}\r\n`],
    ["/etc/rclone.conf", `[s3]\nsecret_access_key = ${aws}\n`],
    ["/etc/gcloud.json", `{"refresh_token": "1//${"a".repeat(40)}"}`],
    ["/root/.kube/config", "    client-key-data: LS0tLS1CRUdJTiBSU0E"],
  ])
    assert.notEqual(secretKindOf(path, text), undefined, path);
  for (const [path, text] of [
    [
      "/etc/skel/.netrc",
      "# machine HOST login USER password SECRET\nmachine ftp.example.org login anonymous\n",
    ],
    ["/etc/skel/.pgpass", "# host:port:database:user:password\n"],
    ["/etc/skel/.aws/credentials", "[default]\naws_secret_access_key = YOUR-KEY\n"],
    ["/etc/motd", "Put this in your .netrc:\nmachine HOST login USER password SECRET\n"],
  ])
    assert.equal(secretKindOf(path, text), undefined, path);
});
