import assert from "node:assert/strict";
import { chmodSync, existsSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicClock } from "../../../../server/base/lib/clock.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { Child } from "../../../../server/base/os/child.ts";
import { machine } from "../../../../server/base/os/supervisor.ts";
import { architectureNames, hostArchitecture } from "../../../../server/state/model/image-architecture.ts";
import { JobIds } from "../../../../server/features/slurm/job-ids.ts";
import { readLastGood } from "../../../../server/features/slurm/last-good.ts";
import { writeFiles } from "../../../support/images/apt-repository.ts";
import { anna, serveSlurmHead } from "../../../support/slurm/slurm-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { until } from "../../../support/general/until.ts";
import { slurmOf, superviseSlurm } from "../../../support/slurm/slurm-parts.ts";

/** Stands in for the loader that runs Slurm's commands. They fail until the controller listens, and `stall` lets a query outlast it. */
const commands = (directory: string): string => `#!/bin/sh
cd ${directory}
fail() { echo "error: Unable to contact slurm controller (connect failure)" >&2; exit 1; }
case "\${3##*/} $4" in
  "scontrol ping" | sinfo*) [ -e listening ] || fail ;;
  squeue*) if rm stall; then while [ -e listening ]; do sleep 0.1; done; fail; fi
    [ -e listening ] || fail; cat jobs ;;
  "scontrol show") echo "NEXT_JOB_ID             = 123456" ;;
esac
`;

/** Starts the real supervisor with a controller that does not listen yet. */
async function startingController(t: TestContext) {
  const { core, run, refuse } = await serveSlurmHead(t);
  const directory = temporaryDirectory(t);
  const root = core.catalog.find("work")?.root ?? "";
  const loader = `usr/lib/${architectureNames[hostArchitecture].dynamicLoader}`;
  writeFiles(root, { [loader]: commands(directory) });
  chmodSync(join(root, loader), 0o755);
  chmodSync(dirname(root), 0o700);
  const launch = t.mock.method(machine, "startAttached", async (): Promise<Child> => {
    const exit = Promise.withResolvers<Awaited<Child["exited"]>>();
    const end = async (): Promise<void> => {
      rmSync(join(directory, "listening"), { force: true });
      exit.resolve({ status: "exit status 0", output: "" });
    };
    return { process: { pid: 0, startTicks: 0 }, exited: exit.promise, end };
  });
  await core.useCases.slurm.enable({}, anna);
  const { supervisor } = superviseSlurm(core, "/usr/sbin:/usr/bin:/sbin:/bin");
  const none = (): never[] => [];
  const rest = {
    startedAtMs: 0,
    hasStarted: () => true,
    problems: () => [],
    components: none,
    leases: none,
    bootProblems: none,
  };
  core.setRunning(rest);
  core.features.slurm.supervisor = supervisor;
  supervisor.start();
  return {
    core,
    run,
    refuse,
    directory,
    launch,
    root,
    reaches: (detail: RegExp) => until(String(detail), () => detail.test(supervisor.status().detail)),
    listen: (jobs = "") => writeFiles(directory, { jobs, listening: "" }),
    disable: (signal?: AbortSignal) =>
      core.useCases.actions.run("POST /api/v1/slurm/disable", {}, anna, signal),
    [Symbol.asyncDispose]: () => supervisor.stop(),
  };
}

test("disable waits for a controller that is starting, and status does not", async (t) => {
  await using slurm = await startingController(t);
  const disabled = slurm.disable();
  await slurm.reaches(/^starting$/);
  const { controller } = await slurm.core.useCases.slurm.status();
  assert.deepEqual(controller, { running: false, detail: "starting" });
  await sleep(300);
  slurm.listen();
  await disabled;
  assert.equal(slurmOf(slurm.core).setup, undefined);
});

test("disable repeats a query that a restart has interrupted, and finds the jobs", async (t) => {
  await using slurm = await startingController(t);
  slurm.listen();
  await slurm.reaches(/24\.11/);
  writeFiles(slurm.directory, { stall: "" });
  const refused = assert.rejects(slurm.disable(), /1 job in Slurm would be lost/);
  await until("the query has begun", () => !existsSync(join(slurm.directory, "stall")));
  writeFiles("/", { [slurmOf(slurm.core).layout.siteConf]: "MaxJobCount=500\n" });
  await slurm.reaches(/^starting$/);
  await sleep(500);
  slurm.listen("7|n1\n");
  await refused;
});

test("disable also checks the jobs of a node that has joined the range during the wait", async (t) => {
  await using slurm = await startingController(t);
  await slurm.run("add-group", "old");
  await slurm.run("set-node", "n1", "--group", "old");
  await slurm.reaches(/^starting$/);
  const disabled = slurm.core.useCases.slurm.disable({ range: "@old" }, anna);
  await slurm.run("set-node", "n2", "--group", "old");
  slurm.listen("7|n2\n");
  await assert.rejects(disabled, /1 job in Slurm would be lost/);
});

test("a running node with jobs can be neither renamed nor taken out of Slurm, unless its jobs are discarded", async (t) => {
  await using slurm = await startingController(t);
  const { core, run, refuse } = slurm;
  await run("set-node", "n[1-2]", "--mac", "52:54:00:00:00:01+");
  for (const mac of ["52:54:00:00:00:01", "52:54:00:00:00:02"] as Mac[])
    core.tracker.record({ kind: "up", mac, atMs: Date.now() });
  slurm.listen("7|n1\n");
  const changes = ["--rename=n9", "--setting=slurm.role=submit", "--setting=slurm.enabled=false"];
  for (const change of changes)
    assert.match(
      await refuse("set-node", "n1", change),
      /1 job in Slurm would be lost.*disable n1 --discard-jobs/s,
    );
  await run("set-node", "n2", "--rename=n8");
  await core.useCases.slurm.disable({ range: "n1", force: true }, anna);
  await run("set-node", "n1", "--rename=n9");
});

test("a partition that the site removes stays until its last job has ended", async (t) => {
  await using slurm = await startingController(t);
  const { layout } = slurmOf(slurm.core);
  const runsWith = (partitions: string) =>
    until(partitions, () => {
      writeFiles(slurm.directory, { listening: "" });
      return (
        readLastGood(layout)
          ?.conf.match(/^PartitionName=.*/gm)
          ?.join("; ") === partitions
      );
    });
  slurm.listen("7|n1\n");
  writeFiles("/", { [layout.siteConf]: "PartitionName=main\nPartitionName=old\n" });
  await runsWith("PartitionName=main; PartitionName=old");
  writeFiles("/", { [layout.siteConf]: "PartitionName=main\n" });
  await runsWith("PartitionName=main; PartitionName=old Nodes=ALL State=INACTIVE");
  slurm.listen();
  await runsWith("PartitionName=main");
});

test("the head stores an unused job ID, at which the next queue starts", async (t) => {
  await using slurm = await startingController(t);
  const cluster = slurmOf(slurm.core);
  const firstId = async (conf = ""): Promise<string | undefined> => {
    const rendered = await cluster.render([], { conf, files: [] }, { hasPmix: false, hasAccounting: false });
    return /^FirstJobId=(\d+)$/m.exec(rendered.conf)?.[1];
  };
  slurm.listen();
  await until("the ID is stored", () => cluster.setup?.unusedJobId !== undefined);
  assert.equal(await firstId(), undefined);
  await new JobIds(cluster).skipUsed();
  assert.deepEqual(
    [await firstId(), await firstId("FirstJobId=7"), await firstId("MaxJobId=300000")],
    ["300000", "7", undefined],
  );
});

test("disable stops waiting when the controller fails", async (t) => {
  await using slurm = await startingController(t);
  slurm.launch.mock.mockImplementation(() => Promise.reject(new Error("cannot start the sandbox")));
  t.mock.method(monotonicClock, "nowMs", () => 0);
  await assert.rejects(slurm.disable(), /cannot check for Slurm jobs: cannot start the sandbox/);
});

test("disable changes nothing if it is cancelled, or if the start takes too long", async (t) => {
  await using slurm = await startingController(t);
  await slurm.reaches(/^starting$/);
  await assert.rejects(slurm.disable(AbortSignal.timeout(50)), /cancelled/);
  const late = slurm.disable();
  t.mock.method(monotonicClock, "nowMs", () => Number.MAX_SAFE_INTEGER);
  await assert.rejects(late, { code: "conflict", message: /still starting after 120 s/ });
  assert.notEqual(slurmOf(slurm.core).setup, undefined);
});

test("users can enter the version from which they run Slurm's commands", async (t) => {
  await using slurm = await startingController(t);
  await until("the launch", () => slurm.launch.mock.callCount() > 0);
  assert.equal(statSync(dirname(slurm.root)).mode & 0o777, 0o755);
});
