/** The real slurmctld, slurmdbd and MariaDB keep their files on a disk that loses unflushed data. Each test continues from the one before. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { mountCuttableDisk } from "../support/head/cuttable-disk.ts";
import { startSlurmRack, withoutCgroups } from "../support/slurm/slurm-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

const disk = await mountCuttableDisk("1G");
const rack = await startSlurmRack({ slurmDirectory: disk.directory });
const { head, slurm, shows, directory } = rack;
const queue = join(disk.directory, "provision-queue");
const processor = { fast: 1, efficient: 0 };
const slow = timeLimit(600);

const submit = (name: string, ...flags: string[]): Promise<string> =>
  slurm(
    "sbatch",
    "--parsable",
    "--hold",
    "-wn1",
    "-J",
    name,
    "-o",
    `${directory}/${name}.out`,
    ...flags,
    `--wrap=echo ${name}`,
  );
const fileOf = (id: string, name: string): string => join(queue, `hash.${Number(id) % 10}/job.${id}`, name);
const isInState = (id: string, state: string) =>
  shows(new RegExp(`^${state}$`), "squeue", "-h", "-tall", "-j", id, "-o", "%T");
const detail = async (): Promise<string> => (await rack.status()).controller.detail;

async function isRunning(): Promise<void> {
  await until("Slurm", async () => {
    const { controller, accounting } = await rack.status();
    return controller.running && accounting?.running === true;
  }).catch(() => assert.fail(head.said().slice(-6000)));
}

async function restartAfter(change: () => void): Promise<void> {
  await head.stop();
  change();
  await head.start();
  await isRunning();
}

async function runs(id: string, name: string): Promise<void> {
  // The node uses the head's munged, whose directory a restart replaces.
  await rack.startSlurmd("n1", processor);
  await slurm("scontrol", "release", id);
  await isInState(id, "COMPLETED");
  assert.equal(readFileSync(join(directory, `${name}.out`), "utf8"), `${name}\n`);
}

before(async () => {
  for (const [name, text] of Object.entries(withoutCgroups)) rack.write(name, text);
  await rack.report("n1", processor);
  await rack.enable("all", "--accounting");
  await isRunning();
}, slow);
after(async () => {
  await rack.stop();
  await disk.remove();
});

test("a saved job and an account survive a power cut", slow, async () => {
  const id = await submit("saved");
  await until("the saved queue", () => readOrEmpty(join(queue, "job_state")).includes("saved"));
  // The commit of this account flushes the journal with the new job_state, but no data of other files.
  await slurm("sacctmgr", "--immediate", "add", "account", "physics");
  await disk.cut();
  await head.stop("SIGKILL");
  await disk.recover();
  assert.match(readFileSync(fileOf(id, "script"), "utf8"), /echo saved/);
  await head.start();
  await isRunning();
  assert.match(await slurm("sacctmgr", "-nP", "list", "account"), /^physics\|/m);
  await runs(id, "saved");
  assert.doesNotMatch(await detail(), /damaged/);
});

test("a job whose start was not saved runs again, although its node refuses it at first", slow, async () => {
  await rack.startSlurmd("n1", processor);
  const [starts, go] = [join(directory, "starts"), join(directory, "go")];
  const wrap = `--wrap=echo start >>${starts}; until [ -e ${go} ]; do sleep 0.2; done`;
  const id = await slurm(
    "sbatch",
    "--parsable",
    "--hold",
    "-wn1",
    "-J",
    "unstarted",
    "-o",
    "/dev/null",
    wrap,
  );
  let saved = Buffer.alloc(0);
  await until("the saved queue", async () =>
    (saved = await readFile(join(queue, "job_state")).catch(() => saved)).includes("unstarted"),
  );
  await slurm("scontrol", "release", id);
  await until("the first start", () => readOrEmpty(starts) !== "");
  await head.stop("SIGKILL");
  await until("the controller's end", async () => (await rack.onHead("ss", "-Hltn", "sport = :6817")) === "");
  writeFileSync(join(queue, "job_state"), saved);
  writeFileSync(go, "");
  await head.start();
  await isRunning();
  await slurm("scontrol", "release", id);
  // Slurm delays a requeued job by two minutes.
  await until("the second start", () => readOrEmpty(starts) === "start\nstart\n", 400).catch(() =>
    assert.fail(head.said().slice(-6000)),
  );
  await isInState(id, "COMPLETED");
});

test("jobs with damaged files fail and are named, and the others run", slow, async () => {
  const ids = [];
  for (const name of ["emptied", "zeroed", "short", "whole"]) ids.push(await submit(name));
  const [emptied, zeroed, short, whole] = ids;
  const array = await submit("array", "--array=1-2");
  await restartAfter(() => {
    for (const id of [emptied, array]) truncateSync(fileOf(id, "script"));
    writeFileSync(fileOf(zeroed, "script"), Buffer.alloc(64));
    truncateSync(fileOf(short, "environment"), 20);
  });
  const names = new RegExp(`these jobs are lost: ${emptied}, ${zeroed}, ${short}, ${array}_`);
  assert.match(await detail(), names);
  assert.match((await head.provision("status")).stdout, names);
  for (const id of [emptied, zeroed, short]) await isInState(id, "FAILED");
  await runs(whole, "whole");
  assert.equal(await slurm("srun", "-wn1", "hostname"), "n1");
});

test("damaged state files are replaced by their earlier copies, and kept", slow, async () => {
  const id = await submit("earlier");
  await until("the saved queue", () => readOrEmpty(join(queue, "job_state")).includes("earlier"));
  await restartAfter(() => {
    truncateSync(join(queue, "job_state"), statSync(join(queue, "job_state")).size - 100);
    writeFileSync(join(queue, "node_state"), Buffer.alloc(200));
  });
  assert.match(await detail(), /an earlier copy replaces node_state, job_state$/);
  assert.equal(readdirSync(queue).filter((name) => name.startsWith("damaged-")).length, 2);
  await runs(id, "earlier");
});

test("a job that the controller has not saved is named", slow, async () => {
  await until("a saved queue", () => readOrEmpty(join(queue, "job_state")) !== "");
  const earlier = readFileSync(join(queue, "job_state"));
  const id = await submit("unsaved");
  await restartAfter(() => writeFileSync(join(queue, "job_state"), earlier));
  assert.match(await detail(), new RegExp(`these jobs are lost: ${id}$`));
});

test("the queue of a later release is left alone", slow, async () => {
  await head.stop();
  const later = readFileSync(join(queue, "last_config_lite"));
  later[0] += 1;
  writeFileSync(join(queue, "last_config_lite"), later);
  await head.start();
  await until("several starts", () => head.said().split("slurmctld exited").length > 3);
  assert.match(await detail(), /incompatible version/);
  assert.deepEqual(readFileSync(join(queue, "last_config_lite")), later);
});
