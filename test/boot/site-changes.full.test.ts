/** Moves the example site to a running head that has never seen it, and changes it there. Each test continues from the one before. */
import assert from "node:assert/strict";
import { appendFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { execa } from "execa";
import { readSite } from "../../server/cli/site-directory.ts";
import { HeadClient } from "../../server/cli/client.ts";
import { bootLab, checkout, eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { documentedBlocks } from "../support/installation/documented-commands.ts";
import { storeOnBase } from "../support/images/private-store.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const { paths, lab, on, json, provision, waitForPhase } = bootLab();
const store = await storeOnBase("example-site");
const example = join(checkout, "examples/site");
const limit = timeLimit(3600);
after(() => lab("down"));

function copyOfExample(
  t: TestContext,
  edits: readonly (readonly [file: string, from: string, to: string])[] = [],
): string {
  const copy = temporaryDirectory(t);
  cpSync(example, copy, { recursive: true });
  for (const [name, from, to] of edits)
    writeFileSync(join(copy, name), readFileSync(join(copy, name), "utf8").replaceAll(from, to));
  return copy;
}

const commit = [
  ["cluster.yaml", "siteName", "institute"],
  ["templates/motd.hbs", "{{variables.siteName}}", "Welcome to {{variables.institute}}"],
  ["slurm.conf", "MaxTime=2-0", "MaxTime=5-0"],
] as const;

async function nodeShows(expected: RegExp): Promise<void> {
  const seen = (): Promise<string> => on("n001", "cat /etc/motd; sinfo -h -o '%P %l' || true");
  await eventually(`n001 shows ${expected}`, 300, async () => expected.test(await seen()) || undefined, seen);
}

const original = /^Example Lab: n001.*\nbatch\* 2-00:00:00$/s;

test("the documented commands move the site to a head, and a node boots it", limit, async (t) => {
  expectSuccess(await lab("up", "--nodes", "0", "--image-store", store), ["lab up"]);
  const [script = assert.fail()] = documentedBlocks("example-site.md", "Move it to a real head", "sh");
  const env = { PATH: `${join(checkout, "bin")}:${process.env["PATH"]}`, PROVISION_CONFIG: paths.config };
  await execa("sh", ["-ec", script], { cwd: copyOfExample(t), env, stdin: "ignore" });
  const machine = ["--unknown", "--mac", "52:54:00:77:00:02", "--memory", "1024", "--disks", "4GB"];
  expectSuccess(await lab("add", "n001", ...machine), ["lab add"]);
  await waitForPhase("n001", 1200, "up");
  await nodeShows(original);
  assert.match((await provision("plan", example)).stdout, /^no changes\nplan \w+$/);
});

test(
  "one apply renames a variable, changes its template and a time limit, and one rollback undoes that",
  limit,
  async (t) => {
    const { number, remaining } = await json("apply", copyOfExample(t, commit));
    assert.equal(remaining, undefined);
    await nodeShows(/^Welcome to Example Lab: n001.*\nbatch\* 5-00:00:00$/s);
    await json("rollback", String(number - 1));
    await nodeShows(original);
  },
);

test("a changed definition leaves a build, an upgrade of Slurm and a reboot to do", limit, async (t) => {
  const site = copyOfExample(t);
  appendFileSync(join(site, "images.d/site/image.yaml"), "  - htop\n");
  assert.deepEqual(
    (await json("plan", site)).remaining.map(({ command }) => command),
    ["provision build-image site", "provision slurm upgrade", "provision reboot 'n001'"],
  );
  expectSuccess(await lab("power", "n001", "off"), ["power"]);
});

test("the image's Slurm rejects a wrong line of slurm.conf", limit, async (t) => {
  const accepted: string[] = [];
  for (const line of [
    "NoSuchKey=1",
    "MaxJobCount=many",
    "PartitionName=b Nodes=ALL MaxTime=soon",
    "PartitionName=b Nodes=ALL MaxTmie=1",
    "PartitionName=b Nodes=ALL State=SLEEPY",
    "PartitionName=b Nodes=login1",
    "PartitionName=batch Nodes=n001",
    "NodeName=n001",
    "SchedulerType=sched/backfil",
    "some words",
  ]) {
    const site = copyOfExample(t, [["slurm.conf", "2-0\n", `2-0\n${line}\nKillWait=20\n`]]);
    const { exitCode, stderr } = await provision("plan", site);
    if (exitCode === 0 || !stderr.includes("slurm.conf:3: ")) accepted.push(line);
  }
  assert.deepEqual(accepted, []);
});

test("a head that is killed during apply has the old site or the new one", limit, async (t) => {
  const changed = copyOfExample(t, commit);
  const request = new HeadClient(paths.socket, t.signal).call(
    "POST /api/v1/cluster/apply",
    await readSite(changed),
  );
  const [outcome] = await Promise.allSettled([request, lab("head", "kill")]);
  const matches = async (site: string): Promise<boolean> =>
    (await provision("plan", site)).stdout.startsWith("no changes");
  assert.ok((await matches(changed)) || (outcome.status === "rejected" && (await matches(example))));
});
