import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { parse, stringify } from "yaml";
import { signalProcess, waitForEnd } from "../../server/base/os/processes.ts";
import { openState } from "../../server/features/test-beds/lab/state.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { assertRunsJob } from "../support/images/foreign-node.ts";
import { keptStore, privateStore } from "../support/images/private-store.ts";
import { type BootLab, bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { bootRequests } from "../support/lab/boot-requests.ts";
import { labJobs } from "../support/lab/lab-jobs.ts";
import { jobUser } from "../support/migration/migration-job.ts";
import { checkOut, previousRelease } from "../support/releases/release-checkout.ts";

/** A lab goes from the latest release to this checkout and back. Each test continues from the one before. */
const release = previousRelease.commit;
const place = join(dirname(imageStore), `images-of-test-${process.pid}`);
const oldCommand = join(place, "release/scripts/provision");
const current = bootLab();
const old = bootLab(current.name, oldCommand);
const { paths } = current;
const nodes = ["n001", "n002"];
const asUser = `setpriv --reuid ${jobUser.uid} --regid ${jobUser.gid} --clear-groups`;
const { directory } = labJobs(current);
after(async () => {
  await current.lab("down");
  rmSync(place, { recursive: true, force: true });
});

const run = async ({ provision }: BootLab, ...words: string[]) =>
  expectSuccess(await provision(...words), words);
const startHead = async ({ lab }: BootLab) => expectSuccess(await lab("head", "start"), ["lab head start"]);
const bootIds = (lab: BootLab) =>
  Promise.all(nodes.map((node) => lab.on(node, "cat /proc/sys/kernel/random/boot_id")));

async function stopHead() {
  const { head } = openState(paths);
  signalProcess(head, "SIGTERM");
  await waitForEnd([head], scaled(60_000));
}

/** Keeps five keys that an administrator would write, and those without which the head would leave the lab. */
function writeConfigByHand() {
  const written = parse(readFileSync(paths.config, "utf8"));
  const own = ["interface", "address", "subnet", "pool", "authorizedKeys"];
  const lab = ["imageStore", "stateDirectory", "socket", "sharedDirectory", "kernelArguments"];
  writeFileSync(
    paths.config,
    stringify(Object.fromEntries([...own, ...lab].map((key) => [key, written[key]]))),
  );
}

/** A head that has just started shows the stored phase, so this waits for the load, which only a report has. */
async function untilReporting(lab: BootLab) {
  for (const node of nodes)
    await eventually(`${node} reports`, 400, async () => {
      const { phase, load } = await lab.nodeOf(node);
      return (phase === "up" && load !== undefined) || undefined;
    });
}

/** Starts a job on n002 from n001, which counts into a file on /shared. The result checks that it has never stopped. */
async function startCounting(lab: BootLab, name: string) {
  await labJobs(lab).prepare(nodes);
  const loop = `i=0; until [ -e ${name}.stop ]; do i=$((i + 1)); echo $i >>${name}; sleep 1; done`;
  const job = `mexec -N -n n002 sh -c '${loop}'; echo $? >${name}.status`;
  writeFileSync(join(directory, `${name}.sh`), job);
  await lab.on(
    "n001",
    `${asUser} setsid --fork sh -c 'cd ${directory.replace(paths.shared, "/shared")}; sh ${name}.sh' >/dev/null 2>&1`,
  );
  const read = (file: string) => readFileSync(join(directory, file), { encoding: "utf8", flag: "a+" });
  const lines = () => read(name).split("\n").slice(0, -1);
  await eventually(
    "the job counts",
    120,
    async () => (await lab.on("n002", "pgrep -f '[.]stop' || true")) || undefined,
  );
  return async (now: BootLab) => {
    await untilReporting(now);
    const before = lines().length;
    await eventually("the job still counts", 180, async () => lines().length > before + 3 || undefined);
    writeFileSync(join(directory, `${name}.stop`), "");
    await eventually(
      "the job ends",
      120,
      async () => (await now.on("n002", "pgrep -f '[.]stop' || true")) === "" || undefined,
    );
    assert.equal(
      await eventually(
        "mexec returns",
        60,
        async () => (await now.on("n001", `${asUser} cat /shared/jobs/${name}.status || true`)) || undefined,
      ),
      "0",
    );
    assert.deepEqual(
      lines().map(Number),
      lines().map((_, index) => index + 1),
    );
  };
}

/**
 * Detaches a job on the only core of n002, and queues one from the head and one from n001 behind it. The result checks that they still run and
 * wait, lets them end, and checks that each has run once.
 */
async function startQueue(lab: BootLab, name: string) {
  const inDirectory = `cd ${directory.replace(paths.shared, "/shared")}`;
  const script = `echo "$MEXEC_JOB" >>${name}.started; until [ -e ${name}.go ]; do sleep 1; done`;
  writeFileSync(join(directory, `${name}.job`), script);
  const words = ["--detach", "--nodes", "n002", "--cores", "1", "--memory", "8M", "sh", `${name}.job`];
  const fromHead = async () =>
    expectSuccess(await labJobs(lab).run("mexec", ["--chdir", directory, ...words]), words).stdout;
  const fromNode = () => lab.on("n001", `${asUser} sh -c '${inDirectory}; mexec ${words.join(" ")}'`);
  const started = () =>
    readFileSync(join(directory, `${name}.started`), "utf8")
      .split("\n")
      .slice(0, -1);
  const ids = [await fromHead()];
  await eventually(
    "the first job runs",
    120,
    async () => existsSync(join(directory, `${name}.started`)) || undefined,
  );
  ids.push(await fromHead(), await fromNode());
  return async (now: BootLab) => {
    const jobs = labJobs(now);
    await eventually("one job runs, and two wait", 180, async () => {
      const listed = JSON.parse((await jobs.run("mps", ["--json"])).stdout || "[]");
      const states = ids.map((id) => listed.find((job) => job.id === id)?.state);
      return states.join() === "running,waiting,waiting" || undefined;
    });
    writeFileSync(join(directory, `${name}.go`), "");
    expectSuccess(await jobs.run("mps", ["--wait", ...ids]), ["mps --wait"]);
    assert.deepEqual(started().toSorted(), ids.toSorted());
  };
}

test("the nodes and their jobs keep running and waiting through the upgrade", timeLimit(3600), async () => {
  await checkOut(release, join(place, "release"));
  const build = '"$2" build-image debian-13 --image-store "$1"';
  const { store } = await privateStore("debian-13", await keptStore(release, build, oldCommand));
  const up = ["up", "--no-wait", "--firmware", "bios,uefi", "--image-store", store];
  expectSuccess(await old.lab(...up), up);
  await stopHead();
  writeConfigByHand();
  await startHead(old);
  for (const node of nodes) expectSuccess(await old.lab("power", node, "reset"), ["lab power"]);
  await untilReporting(old);
  const assertJobSurvived = await startCounting(old, "upgrade");
  const assertQueueSurvived = await startQueue(old, "queue");
  const before = await bootIds(old);

  await stopHead();
  await startHead(current);
  await assertJobSurvived(current);
  await assertQueueSurvived(current);
  await assertRunsJob(current, "n001");
  await run(current, "set-node", "n001", "--setting", "hosts.licenses=10.77.0.99");
  await eventually("n001 has the new name", 120, async () => {
    const names = await current.on("n001", "getent hosts licenses localhost || true");
    return /^10\.77\.0\.99 [^]*localhost/.test(names) || undefined;
  });
  await run(current, "backup");
  assert.deepEqual(await bootIds(current), before);
});

test("a user gets no secret while the agent is stopped, but root does", timeLimit(900), async () => {
  const { macs } = await current.nodeOf("n002");
  const url = `http://${parse(readFileSync(paths.config, "utf8")).address}:8080`;
  const request = (prefix: string, port: number) =>
    current.on(
      "n002",
      `cd /; ${prefix} timeout ${scaled(120)} node -e "$(echo ${btoa(bootRequests)} | base64 -d)" ${url} ${macs[0]} ${port}`,
    );
  // The agent would announce a shutdown if it could handle the signal.
  await current.on("n002", "systemctl freeze provision-agent");
  assert.equal(await request(asUser, 0), "403");
  await assert.rejects(request(asUser, 700), /EACCES/);
  assert.equal(await request("", 700), "200");
  await current.on("n002", "systemctl thaw provision-agent");
});

test("the nodes boot their old image, also by a fast reboot", timeLimit(1800), async () => {
  expectSuccess(await current.lab("power", "n002", "reset"), ["lab power"]);
  await run(current, "reboot", "n001", "--fast");
  assert.ok((await current.eventsOf("n001")).some((event) => JSON.stringify(event).includes("kexec")));
  await untilReporting(current);
  for (const node of nodes) await assertRunsJob(current, node);
  const { checks } = JSON.parse((await current.provision("doctor", "--json")).stdout);
  assert.deepEqual(
    checks.filter(({ name }) => /old agents|head release/.test(name)),
    [],
  );
});

test("they and a job keep running on the way back", timeLimit(1800), async () => {
  const assertJobSurvived = await startCounting(current, "return");
  const before = await bootIds(current);
  const backup = (await current.json("list-backups")).backups.find((each) => each.beforeUpgradeTo);
  await stopHead();
  await run(old, "restore", backup.file);
  await startHead(old);
  await assertJobSurvived(old);
  assert.deepEqual(await bootIds(old), before);
});
