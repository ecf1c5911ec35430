import assert from "node:assert/strict";
import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { readOrEmpty, replaceFile } from "../../../server/base/os/files.ts";
import { startSlurmRack, withoutCgroups } from "../../support/slurm/slurm-rack.ts";
import { until } from "../../support/general/until.ts";

// The real MariaDB, slurmdbd, slurmctld and slurmd run in network namespaces. Each test continues from the one before.
const rack = await startSlurmRack();
const { head, provision, slurm, shows, directory } = rack;
const processor = { fast: 1, efficient: 0 };
const accounting = join(directory, "state/slurm-accounting");

const asUser = (...words: string[]): Promise<string> =>
  rack.onHead(
    "setpriv",
    "--reuid=nobody",
    "--regid=nogroup",
    "--clear-groups",
    "sh",
    "slurm/client",
    ...words,
  );
const submit = (name: string): Promise<string> =>
  slurm(
    "sbatch",
    "--parsable",
    "-J",
    name,
    "--exclusive",
    "-wn1",
    "--output=/dev/null",
    `--wrap=until [ -e ${directory}/${name} ]; do sleep 1; done`,
  );
const recorded = (expected: RegExp): Promise<void> =>
  shows(expected, "sacct", "--allusers", "--duplicates", "-XnP", "-S", "now-1day", "-o", "JobName,State");

async function accountingIs(expected: RegExp): Promise<void> {
  let last = "";
  const holds = async (): Promise<boolean> => {
    await sleep(400);
    const status = await rack.status();
    last = `${status.accounting?.running} ${status.accounting?.detail}`;
    return status.controller.running && expected.test(last);
  };
  await until(String(expected), holds).catch(async (cause: unknown) => {
    throw new Error(`${last}\n${JSON.stringify(await rack.status())}\n${head.said().slice(-6000)}`, {
      cause,
    });
  });
}

/** Runs a job after the controller has restarted. */
async function runsJob(name: string): Promise<void> {
  await rack.startSlurmd("n1", processor);
  await shows(/^idle$/, "sinfo", "-hN", "-n", "n1", "-o", "%T");
  assert.equal(await slurm("srun", "-J", name, "-wn1", "hostname"), "n1");
}

before(async () => {
  for (const [name, text] of Object.entries(withoutCgroups)) rack.write(name, text);
  await rack.report("n1", processor);
  await rack.enable("all");
  await rack.startSlurmd("n1", processor);
  await shows(/^idle$/, "sinfo", "-hN", "-n", "n1", "-o", "%T");
});

after(() => rack.stop());

test("running and queued jobs survive when accounting is enabled, and are recorded", async () => {
  await submit("running");
  await submit("queued");
  await shows(/^PENDING\nRUNNING$/, "squeue", "-h", "-o", "%T");
  assert.match(await rack.enable("--accounting"), /^accounting: running/m);
  await recorded(/^running\|RUNNING\nqueued\|PENDING$/);
  for (const name of ["running", "queued"]) rack.write(name, "");
  await recorded(/^running\|COMPLETED\nqueued\|COMPLETED$/);
});

test("a user runs a job and finds it with sacct, with its memory", async () => {
  await rack.startSlurmd("n1", processor);
  await shows(/^idle$/, "sinfo", "-hN", "-n", "n1", "-o", "%T");
  await asUser("srun", "-J", "mine", "-wn1", "--acctg-freq=task=1", "sleep", "3");
  await recorded(/^mine\|COMPLETED$/m);
  assert.equal(await asUser("sacct", "-XnP", "-o", "JobName,User"), "mine|nobody");
  await shows(/^[1-9]\d*K?$/m, "sacct", "--user=nobody", "-nP", "--noconvert", "-o", "MaxRSS");
  await assert.rejects(asUser("sacctmgr", "-i", "add", "account", "mine"));
});

test("only slurmdbd's port is added, on the head's address", async () => {
  const listeners = await rack.onHead("ss", "-Hltnp");
  assert.match(listeners, /10\.77\.0\.1:6819 .*slurmdbd/);
  assert.doesNotMatch(listeners, /mariadb/);
});

test("MariaDB is restarted after a crash", async () => {
  // The sandbox of this test's MariaDB is the only one that has the test's directory mounted.
  const [pid, ...others] = readdirSync("/proc").filter(
    (name) =>
      readOrEmpty(`/proc/${name}/comm`) === "mariadbd\n" &&
      readOrEmpty(`/proc/${name}/mountinfo`).includes(basename(directory)),
  );
  assert.deepEqual([typeof pid, others], ["string", []]);
  process.kill(Number(pid), "SIGKILL");
  await runsJob("after-crash");
  await accountingIs(/^true/);
  await recorded(/^mine\|COMPLETED\nafter-crash\|COMPLETED$/m);
});

test("an error in the site's slurmdbd.conf is reported, and its correction is applied", async () => {
  rack.write("slurmdbd.conf", "PurgeJobAfter=soon\n");
  await accountingIs(/^false .*PurgeJobAfter/);
  rack.write("slurmdbd.conf", "PurgeJobAfter=24months\n");
  await shows(/PurgeJobAfter += 24 months/, "sacctmgr", "show", "config");
});

test("jobs start while the database is down, also after a restart of the head, and are recorded later", async () => {
  await provision("backup");
  await head.stop();
  const file = join(accounting, "database/data/ibdata1");
  renameSync(file, `${file}.intact`);
  writeFileSync(file, "damaged");
  await head.start();
  await accountingIs(/^false MariaDB died/);
  assert.match((await head.provision("status")).stdout, /^problem +Slurm: accounting is not running/m);
  const incomplete = await head.provision("backup");
  assert.match(incomplete.stderr, /incomplete: .*accounting records since .*MariaDB is not running/);
  assert.equal(incomplete.exitCode, 1);
  await runsJob("while-down");
  renameSync(`${file}.intact`, file);
  await accountingIs(/^true/);
  await recorded(/^while-down\|COMPLETED$/m);
});

test("a controller that has started before slurmdbd gets new accounts", async () => {
  await slurm("sacctmgr", "-i", "add", "account", "physics");
  await shows(/Account=physics/, "scontrol", "show", "assoc_mgr", "flags=assoc");
});

test("jobs start if a new image's MariaDB does not", async () => {
  const current = join(rack.imageStore, "debian-13/current");
  const [good, version] = [realpathSync(current), "20990101-00000000"];
  const bad = join(dirname(good), version);
  await execa("cp", ["-al", good, bad]);
  // These replace the files, because their hard links are shared with the tests' image store.
  const manifest = JSON.parse(readFileSync(join(good, "manifest.json"), "utf8"));
  replaceFile(join(bad, "manifest.json"), JSON.stringify({ ...manifest, version }));
  replaceFile(join(bad, "rootfs/usr/sbin/mariadbd"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
  const select = (place: string): void => {
    symlinkSync(basename(place), `${current}.new`);
    renameSync(`${current}.new`, current);
  };
  select(bad);
  const upgrade = head.provision("slurm", "upgrade");
  await until("the controller has the image", async () =>
    (await rack.status()).controller.detail.endsWith(version),
  );
  await accountingIs(/^false MariaDB died/);
  await runsJob("bad-image");
  assert.match((await upgrade).stderr, /accounting has not started: MariaDB died/);
  select(good);
  await provision("slurm", "upgrade");
  await until("the controller has its former image", async () =>
    (await rack.status()).controller.detail.endsWith(basename(good)),
  );
  await recorded(/^bad-image\|COMPLETED$/m);
});

test("a backup restores the jobs and the accounts on a head without its state", async () => {
  const backup = join(directory, "head.db");
  assert.doesNotMatch(await provision("backup", backup), /accounting/);
  await head.stop();
  rmSync(join(directory, "state"), { recursive: true });
  assert.match(await provision("restore", backup), /created .*latest\.sql\.gz/);
  await head.start();
  await accountingIs(/^true/);
  await runsJob("restored");
  await recorded(/^(?=[^]*^while-down\|COMPLETED$)(?=[^]*^restored\|COMPLETED$)/m);
  await slurm("sacctmgr", "-i", "add", "user", "nobody", "account=physics");
  assert.match(await slurm("sacctmgr", "-nP", "show", "assoc", "format=account,user"), /^physics\|nobody$/m);
});

test("a database of another release of MariaDB is upgraded", async () => {
  await head.stop();
  const marker = join(accounting, "database/data/provision-release");
  const release = readFileSync(marker, "utf8");
  assert.match(release, /^\d+\.\d+\n$/);
  writeFileSync(marker, "10.11\n");
  writeFileSync(join(accounting, "database/data/mariadb_upgrade_info"), "10.11.11-MariaDB");
  await head.start();
  await accountingIs(/^true/);
  assert.equal(readFileSync(marker, "utf8"), release);
});

test("a queued job starts after accounting is turned off", async () => {
  await rack.startSlurmd("n1", processor);
  const id = await slurm("sbatch", "--parsable", "--hold", "-wn1", "--output=/dev/null", "--wrap=true");
  await rack.enable("--no-accounting");
  await shows(/AccountingStorageType += \(null\)/, "scontrol", "show", "config");
  assert.match(await provision("backup"), /accounting records since .*accounting is off/);
  await slurm("scontrol", "release", id);
  await shows(/^COMPLETED$/, "squeue", "-h", "--states=all", "-j", id, "-o", "%T");
});

test("the controller accepts a database that was created again", async () => {
  await rack.enable("--accounting");
  await recorded(/^mine\|COMPLETED$/m);
  await head.stop();
  rmSync(accounting, { recursive: true });
  await head.start();
  await until(
    "the database is being created",
    async () => (await rack.status()).accounting?.starting === true,
  );
  await accountingIs(/^true/);
  await runsJob("fresh");
  await recorded(/^fresh\|COMPLETED$/m);
});

test("disable keeps the database", async () => {
  await provision("slurm", "disable", "--discard-jobs", "--keep-packages", "--root", directory);
  await until("Slurm's files are deleted", () => !existsSync(join(directory, "state/slurm")));
  await rack.enable("--accounting");
  await recorded(/^fresh\|COMPLETED$/m);
});
