import assert from "node:assert/strict";
import { appendFileSync, chmodSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readKnownSecrets } from "../../../server/admin/bug-report/known-secrets.ts";
import type { Directory } from "../../../server/state/model/directory.ts";
import { formatError } from "../../../server/base/lib/errors.ts";
import { checkDefinitions } from "../../../server/features/test-beds/commands/lab/site-images.ts";
import { readSite } from "../../../server/cli/site-directory.ts";
import { loadConfig } from "../../../server/state/config/load.ts";
import { limits } from "../../../server/base/lib/limits.ts";
import { derivationDigest } from "../../../server/nodes/image/edit/derive.ts";
import { readDerivedDefinition } from "../../../server/nodes/image/edit/derived-definition.ts";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { writeImageVersions } from "../../support/images/image-versions.ts";
import { withoutContents } from "../../support/releases/older-schema.ts";
import { editDatabase, offlineHead } from "../../support/head/offline-head.ts";
import { siteVersion, writeSiteFiles } from "../../support/inventory/site-checkout.ts";
import { provision } from "./in-process.ts";
import { slurmOf } from "../../support/slurm/slurm-parts.ts";

function scene(t: TestContext) {
  const head = offlineHead(t);
  const site = writeSiteFiles(join(head.directory, "checkout"), siteVersion(1));
  const store = join(head.directory, "images");
  writeImageVersions(store, ["20260101-00000001"]);
  symlinkSync("20260101-00000001", join(store, "debian-13/current"));
  /** Returns the node's motd and the partition's time limit. */
  const inEffect = (): Promise<string> =>
    head.withCore(async (core) => {
      const [slurm, { nodeFiles, directory }] = [slurmOf(core), core];
      // The agent's programs take seconds to bundle, and are not looked at here.
      nodeFiles.programs = async () =>
        Object.fromEntries(
          ["agent", "storage", "mon", "migration", "hardware"].map((name) => [name, Buffer.alloc(0)]),
        );
      const { files } = await nodeFiles.current(directory.byName("n1"), directory, {
        privateKey: "",
        publicKey: "",
      });
      const motd = String(files.find(({ path }) => path === "/etc/motd")?.content).trim();
      return `${motd}, ${/MaxTime=(\S+)/.exec(slurm.site().conf)?.[1]}`;
    });
  const refusal = async (...words: string[]): Promise<string> => {
    const { status, stderr } = await provision([...words, "--config", head.config]);
    assert.notEqual(status, 0);
    return stderr;
  };
  /** Records an image as built from the checkout's definition. */
  const markBuilt = (): void => {
    writeImageVersions(store, ["20260101-00000002"], "amd64", "work");
    symlinkSync("20260101-00000002", join(store, "work/current"));
    const definition = readDerivedDefinition(join(site, "images.d/work"), "work", "amd64");
    const digest = derivationDigest({ base: createImageCatalog(store).find("debian-13"), definition });
    const manifest = "work/current/manifest.json";
    writeSiteFiles(store, {
      [manifest]: readFileSync(join(store, manifest), "utf8").replace('"abc"', `"${digest}"`),
    });
  };
  const build = async (): Promise<string> => (await head.run("build-image", "work", "--dry-run")).stdout;
  return { ...head, site, inEffect, refusal, markBuilt, build };
}

test("one apply changes a variable, its template, slurm.conf and an image, and one rollback undoes them", async (t) => {
  const { site, run, json, inEffect, markBuilt, build } = scene(t);
  writeSiteFiles(
    site,
    { "images.d/work/rootfs/mnt/.gitkeep": "", "images.d/work/customize.sh": "true\n" },
    0o755,
  );
  symlinkSync("/usr/bin/vi", join(site, "images.d/work/rootfs/etc/editor"));
  const first = await run("apply", site);
  assert.match(first.stdout, /remaining steps:\n {2}provision build-image work .*not built.*\n$/);
  assert.match(first.stderr, /slurm\.conf was not checked/);
  markBuilt();
  assert.match((await run("plan", site)).stdout, /^no changes\nplan \w+\n$/);

  const { remaining, siteFiles } = await json("apply", writeSiteFiles(site, siteVersion(2)));
  assert.deepEqual(
    remaining.map(({ command }) => command),
    ["provision build-image work"],
  );
  assert.deepEqual(siteFiles[0], {
    path: "images.d/work/rootfs/etc/version",
    change: "changed",
    before: "1\n",
    after: "2\n",
  });
  rmSync(site, { recursive: true });
  assert.equal(await inEffect(), "Lab 2, 2-0");
  assert.match(await build(), /would build/);

  assert.equal((await json("rollback", "1")).remaining, undefined);
  assert.equal(await inEffect(), "Lab 1, 1-0");
  assert.match(await build(), /nothing to build/);
});

test("each error is reported with its file and line, and nothing changes", async (t) => {
  const { site, run, refusal, inEffect, withCore } = scene(t);
  await run("apply", site);
  const all = await refusal(
    "apply",
    writeSiteFiles(site, {
      "templates/motd.hbs": "\n{{variables.nmae}}\n",
      "cluster.yaml": `${siteVersion(1)["cluster.yaml"]}  n2: {settings: {slurm: {enabled: true}, files: {/a: {template: a}}}}\n`,
      "templates/a.hbs": "\n\n{{#if}\n",
      "slurm.conf": "# comment\nSlurmUser=slurm\n",
      "images.d/work/image.yaml": "from: debian-13\npackges: []\n",
    }),
  );
  for (const error of [
    /motd\.hbs:2: .*nmae/,
    /a\.hbs:3: /,
    /slurm\.conf:2: SlurmUser/,
    / images\.d\/work\/image\.yaml:2 packges/,
  ])
    assert.match(all, error);
  for (const [path, content, error] of [
    ["slurm.conf", "\nPartitionName=a \\\n Nodes=n[1-2]\n", /slurm\.conf:2: Slurm has no compute node n2/],
    ["slurmdbd.conf", "DbdPort=1\n", /slurmdbd\.conf:1: DbdPort/],
    ["slurmctld.d/passwd", "", /slurmctld\.d\/passwd: Provision generates/],
    ["images.d/work/image.yaml", "\nfrom: debain-13\n", /image\.yaml:2: the base image debain-13/],
    ["images.d/work/image.yaml", "from: [\n", /image\.yaml:\d/],
    ["slurm.conf", "PartitionName=a\nPartitionName=a\n", /slurm\.conf:2: a is already defined/],
  ] as const) {
    rmSync(site, { recursive: true });
    const { siteFiles: entries } = await readSite(
      writeSiteFiles(site, { ...siteVersion(2), [path]: content }),
    );
    const { errors } = await withCore(({ useCases: { sitePlanner }, directory }) => {
      const proposal = sitePlanner.propose({ entries, merge: false });
      const present: Directory = directory;
      return sitePlanner.review(proposal, { ...present, siteFiles: () => proposal.files });
    });
    assert.match(errors.map(formatError).join(), error);
  }
  writeSiteFiles(site, { "templates/motd.hbs": "\n<<<<<<< a\n=======\n>>>>>>> b\n" });
  assert.match(await refusal("apply", site), /motd\.hbs:2: .*merge conflict/);
  rmSync(join(site, "templates/motd.hbs"));
  assert.match(await refusal("apply", site, "--yes"), /the site has no templates\/motd\.hbs/);
  symlinkSync("../../provision.yaml", join(site, "templates/motd.hbs"));
  assert.match(await refusal("apply", site), /motd\.hbs: is a link that leads out/);
  assert.equal(await inEffect(), "Lab 1, 1-0");
});

test("an unusable file that the cluster does not need is named, and is neither stored nor quoted", async (t) => {
  const { site, run, withCore } = scene(t);
  writeSiteFiles(site, {
    "templates/draft.hbs": "{{#hunter2}}{{/a}}",
    "slurm.conf": "SlurmctldHost=ctl\n",
    "cgroup.conf": "",
  });
  symlinkSync("../../provision.yaml", join(site, "templates/out.hbs"));
  for (const { status, stdout, stderr } of [await run("site", "check", site), await run("apply", site)]) {
    assert.equal(status, 0);
    for (const place of ["draft.hbs:1", "slurm.conf:1", "out.hbs"])
      assert.match(stdout + stderr, new RegExp(`${place}: .*not applied`));
    assert.doesNotMatch(stdout + stderr, /hunter2/);
  }
  assert.deepEqual(await withCore(({ directory }) => [...directory.siteFiles().keys()]), [
    "images.d/work/image.yaml",
    "images.d/work/rootfs/etc/version",
    "templates/motd.hbs",
  ]);
});

test("a broken file is refused in a base image, in a checkout that the head reads, and in place of an edit", async (t) => {
  const { site, directory, config, refusal } = scene(t);
  appendFileSync(config, `templates: ${site}/templates\n`);
  writeSiteFiles(site, {
    "templates/motd.hbs": "<<<<<<< a\n=======\n>>>>>>> b\n",
    "images.d/work/image.yaml": "from: base\n",
    "images.d/base/driver.run": "version https://git-lfs.github.com/spec/v1\n",
  });
  assert.match(await refusal("apply", site), /merge conflict.*LFS pointer/s);
  const ofLab = await readSite(site);
  assert.throws(() => checkDefinitions(ofLab, ["work"]), /the site has 1 error/);
  checkDefinitions(ofLab, ["debian-13"]);
  writeSiteFiles(directory, siteVersion(1));
  writeSiteFiles(site, { ...siteVersion(1), "images.d/work/image.yaml": "from: debian-13\npackges: []\n" });
  assert.match(await refusal("apply", site, "--override-edits"), /packges/);
});

test("apply asks before it removes the only definition of an image in use", async (t) => {
  const { site, run, refusal, markBuilt } = scene(t);
  await run("apply", site, "--yes");
  markBuilt();
  rmSync(join(site, "images.d"), { recursive: true });
  assert.match(await refusal("apply", site), /--yes.*removes \d site files? in use/);
});

test("only a whole directory removes stored files, and asks if Slurm uses one", async (t) => {
  const { site, run, refusal, inEffect, withCore } = scene(t);
  await run("apply", site);
  rmSync(join(site, "slurm.conf"));
  appendFileSync(join(site, "cluster.yaml"), "  n2: {}\n");
  assert.match(
    (await run("apply", join(site, "cluster.yaml"))).stderr,
    /give its directory to include templates/,
  );
  await run("apply", writeSiteFiles(site, { "templates/motd.hbs": "merged" }), "--merge");
  await withCore((core) => slurmOf(core).save({ allNodes: false, mungeKey: btoa("k".repeat(32)) }));
  assert.match(await refusal("apply", site), /--yes.*removes 1 site file in use/);
  assert.equal(await inEffect(), "merged, 1-0");
  await run("apply", site, "--yes");
  assert.equal(await inEffect(), "merged, undefined");
});

test("an edit on the head takes effect, and is overridden only on request", async (t) => {
  const { site, directory, run, json, refusal, inEffect, markBuilt, build } = scene(t);
  // Copies of the site's files are not edits.
  writeSiteFiles(directory, siteVersion(1));
  await run("apply", site);
  assert.match(
    (await run("apply", writeSiteFiles(site, siteVersion(2)))).stderr,
    /slurm\.conf is a copy of the former/,
  );
  markBuilt();
  assert.equal(await inEffect(), "Lab 2, 2-0");

  writeSiteFiles(directory, siteVersion(7));
  assert.equal(await inEffect(), "Lab 2, 7-0");
  assert.match(await build(), /would build/);
  assert.match(
    (await run("apply", site, "--yes")).stderr,
    /images\.d\/work, .*slurm\.conf, add --override-edits/,
  );
  assert.equal((await json("rollback", "1", "--yes", "--dry-run")).keptEdits.length, 2);
  assert.equal(await inEffect(), "Lab 2, 7-0");
  const { hash } = await json("plan", site);
  writeSiteFiles(directory, siteVersion(8));
  assert.match(await refusal("apply", site, "--override-edits", "--plan", hash), /has changed since plan/);

  await run("apply", site, "--override-edits");
  assert.equal(await inEffect(), "Lab 2, 2-0");
  assert.match(await build(), /nothing to build/);
  await run("rollback", "2");
  assert.equal(await inEffect(), "Lab 2, 8-0");
});

test("a head whose template directory is the checkout follows its edits, and can roll back a renamed variable", async (t) => {
  const { site, config, run, inEffect } = scene(t);
  appendFileSync(config, `templates: ${site}/templates\n`);
  for (const version of [1, 2, 3]) await run("apply", writeSiteFiles(site, siteVersion(version)));
  for (const version of [2, 1]) {
    await run("rollback", String(version));
    assert.equal(await inEffect(), `Lab ${version}, ${version}-0`);
  }
  writeSiteFiles(site, { "templates/motd.hbs": "edited" });
  assert.equal(await inEffect(), "edited, 1-0");
});

test("secrets are in no plan or history, and a private file stays private", async (t) => {
  const { site, directory, config, run, refusal, withCore } = scene(t);
  appendFileSync(
    join(site, "cluster.yaml"),
    "  n2: {settings: {files: {/etc/key: {template: key, secret: true}}}}\n",
  );
  writeSiteFiles(site, { "slurm.d/token": "hunter2" }, 0o600);
  writeSiteFiles(site, {
    "templates/key.hbs": "hunter2",
    "templates/unused.hbs": "hunter2",
    "slurm.d/token.bak": "hunter2",
    "slurmctld.d/msmtprc": "hunter2",
    "slurm.conf": "JobCompPass=hunter2\nPartitionName=gpu-a100 Nodes=ALL\n",
    "power/pdu": "hunter2",
    "images.d/work/customize.sh": "curl https://me:hunter2@vendor.test/\n",
  });
  for (const words of [["apply", site], ["history"], ["rollback", "0", "--dry-run"]])
    assert.doesNotMatch((await run(...words, "--json")).stdout, /hunter2|aHVudGVy/);
  assert.deepEqual(await withCore((core) => slurmOf(core).site().files), [
    { name: "token", base64: btoa("hunter2"), mode: 0o600 },
  ]);
  rmSync(join(site, "power"), { recursive: true });
  const { redactor } = await readKnownSecrets(config, loadConfig(config));
  assert.match(redactor.redact("gpu-a100 hunter2"), /^gpu-a100 \(secret/);
  chmodSync(join(site, "slurm.d/token"), 0o644);
  assert.match((await run("apply", site, "--yes")).stdout, /^no changes/);
  const renamed = readFileSync(join(site, "cluster.yaml"), "utf8").replace(
    "key: {template: key, secret: true}",
    "new: {template: key}",
  );
  writeSiteFiles(site, { "cluster.yaml": renamed });
  assert.match(await refusal("apply", site, "--yes"), /has the content of the secret \/etc\/key/);
  writeSiteFiles(site, { "cluster.yaml": renamed.replace("key}", "key, secret: true}") });
  for (const text of ["{{hunter2 a}}", "{{#hunter2}}{{/a}}"]) {
    writeSiteFiles(site, { "templates/key.hbs": text });
    assert.doesNotMatch(await refusal("plan", site), /hunter2/);
    assert.doesNotMatch((await provision(["site", "check", site, "--json"])).stdout, /hunter2/);
  }
  assert.match(await refusal("export", `${directory}/copy/`), /--secrets/);
});

test("an exported directory recreates the site on another head", async (t) => {
  const [one, other] = [scene(t), scene(t)];
  mkdirSync(join(one.site, "images.d/work/rootfs/empty"));
  await one.run("apply", writeSiteFiles(one.site, { "slurm.d/prolog": "#!/bin/sh\n" }, 0o755));
  assert.match(await one.refusal("export", one.site), /is not empty/);
  await one.run("export", `${one.directory}/copy/`);
  await other.run("apply", `${one.directory}/copy`);
  assert.match((await other.run("plan", one.site)).stdout, /^no changes/);
});

test("a definition that is too large is still parsed, and its former version is not built instead", async (t) => {
  const { site, run, refusal } = scene(t);
  await run("apply", site);
  writeSiteFiles(site, { "images.d/work/driver.run": Buffer.alloc(limits.siteBytes) });
  assert.match(
    (await run("apply", site, "--yes")).stderr,
    /images\.d\/work is not stored: .*8 MiB.*--definition/,
  );
  assert.match(await refusal("build-image", "work", "--dry-run"), /definition work not found/);
  assert.match(
    await refusal("plan", writeSiteFiles(site, { "images.d/work/image.yaml": "form: x\n" })),
    /image\.yaml:1/,
  );
});

test("the head refuses paths that are not part of a site", async (t) => {
  await scene(t).withCore(async ({ useCases }) => {
    for (const path of ["images.d/../x", "power/pdu", "slurm.conf/x", "templates", "images.d/a/link/x"]) {
      const siteFiles = [
        { path, base64: "" },
        { path: "images.d/a/link", link: "." },
      ];
      assert.throws(
        () => useCases.sitePlanner.propose({ entries: siteFiles, merge: false }),
        ({ errors }) => errors[0].source === path,
      );
    }
  });
});

test("a failure of the last write leaves the whole old site", async (t) => {
  const { site, database, run, json, refusal, inEffect } = scene(t);
  await run("apply", site);
  editDatabase(
    database,
    "create trigger stop before update on site_files when new.path like 'templates/%' begin select raise(abort, 'stop'); end",
  );
  await refusal("apply", writeSiteFiles(site, siteVersion(2)));
  assert.equal(await inEffect(), "Lab 1, 1-0");
  assert.equal((await json("history")).changes.length, 1);
});

test("a database from before the stored files is migrated, and a backup has the files with their history", async (t) => {
  const { site, database, run, json, inEffect } = scene(t);
  await run("add-node", "n1");
  editDatabase(
    database,
    `${withoutContents} drop table site_files; alter table nodes drop note; alter table nodes drop omitted_arguments; alter table groups drop omitted_arguments; delete from kysely_migration where name >= '0026'`,
  );
  for (const version of [1, 2]) await run("apply", writeSiteFiles(site, siteVersion(version)));
  const { file } = await json("backup");
  await run("rollback", "0", "--yes");
  await run("restore", file);
  assert.equal(await inEffect(), "Lab 2, 2-0");
  await run("rollback", "2");
  assert.equal(await inEffect(), "Lab 1, 1-0");
});

test("a slurm.conf that the cluster file installs on nodes is not the head's", async (t) => {
  const { site } = scene(t);
  appendFileSync(
    join(site, "cluster.yaml"),
    "  n2: {settings: {files: {/etc/slurm/slurm.conf: {from: ./slurm.conf}}}}\n",
  );
  assert.ok(!(await readSite(site)).siteFiles.some(({ path }) => path === "slurm.conf"));
});

test("a strict umask does not hide Slurm's configuration and scripts from users", async (t) => {
  const { site } = scene(t);
  const files = {
    "cgroup.conf": "",
    "acct_gather.conf": "ProfileInfluxDBPass=a",
    "slurm.d/a.sh": "",
    "slurm.d/token": "a",
  };
  writeSiteFiles(site, { ...siteVersion(1), ...files }, 0o600);
  chmodSync(join(site, "slurm.d"), 0o700);
  const { siteFiles } = await readSite(site);
  assert.deepEqual(
    siteFiles.filter((entry) => entry.private).map(({ path }) => path),
    ["slurm.d/token", "acct_gather.conf"],
  );
});

test("one of Slurm's standard files stays private if it is stricter than the site's other files", async (t) => {
  const { site } = scene(t);
  writeSiteFiles(site, { ...siteVersion(1), "cgroup.conf": "", "job_submit.lua": "" });
  chmodSync(join(site, "job_submit.lua"), 0o600);
  const { siteFiles } = await readSite(site);
  assert.deepEqual(
    siteFiles.filter((entry) => entry.private).map(({ path }) => path),
    ["job_submit.lua"],
  );
});

test("a script keeps working on a head whose own copies were never applied", async (t) => {
  const { site, directory, config, run, inEffect, markBuilt } = scene(t);
  appendFileSync(config, `templates: ${site}/templates\n`);
  writeSiteFiles(directory, siteVersion(1));
  markBuilt();
  for (const version of [2, 3]) {
    const { stderr } = await run("apply", writeSiteFiles(site, siteVersion(version)), "--yes");
    assert.match(stderr, /slurm\.conf is not applied/);
  }
  assert.equal(await inEffect(), "Lab 3, 1-0");
  await run("apply", site, "--yes", "--override-edits");
  assert.equal(await inEffect(), "Lab 3, 3-0");
});

test("a definition whose key is elsewhere in the checkout is built from there", async (t) => {
  const { site, run } = scene(t);
  writeSiteFiles(site, {
    "keys/a.asc": "-----BEGIN PGP PUBLIC KEY BLOCK-----\n",
    "images.d/b/image.yaml":
      "from: debian-13\nrepositories: [{url: 'https://a.test', key: ../../keys/a.asc}]\n",
  });
  assert.match((await run("plan", site)).stderr, /b is not stored: its key .*--definition/);
});
