import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { criuCommand } from "../support/images/criu-image.ts";
import {
  assertUnmovedOutput,
  compileMigrationJob,
  killMigratables,
} from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { until } from "../support/general/until.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const rival = "criu dump and restore";
const dirtyPercent = 5;

/** CRIU caches its probes of the kernel only if /run is a tmpfs, as it is on a node. */
const privateRun = "mount -t tmpfs tmpfs /run";

/** `criuLog` gets a line with the action and the time whenever CRIU starts. */
type Scene = { rack: MigrationRack; program: string; criuLog: string };

type Run = { pauseMs: number; output: string };

/** `dumpMs` lasts from the start of the final dump to the start of the restore, so it includes the transfer. */
type Pause = { pauseMs: number; dumpMs: number; preDumped: boolean };

/**
 * Measures the pause of a large job on this machine's own kernel: moved between two agents in network namespaces, and dumped to memory and
 * restored in place. Pre-dumps need a kernel with CONFIG_MEM_SOFT_DIRTY, so each row states whether the move had any.
 */
export async function migrationNativeSuite({ workplace, quick, rounds }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const sizeMiB = quick ? 256 : 1024;
  const dirtyMiB = Math.round((sizeMiB * dirtyPercent) / 100);
  // CRIU needs CAP_SYS_RESOURCE for the jobs of other users, and containers lack it.
  const rack = await createMigrationRack({ uid: 0, gid: 0 }, privateRun);
  try {
    const criuLog = join(rack.cluster.place, "criu-starts");
    rack.installCriu(`date "+$1 %s%3N" >>${criuLog}\nexec ${await criuCommand()} "$@"`);
    const scene = { rack, criuLog, program: await compileMigrationJob(rack.cluster.shared) };
    workplace.say("migration-native, warm-up");
    const { preDumped } = await measure(scene, move, dirtyMiB);
    // The small job is as large as the part that pre-dumps would leave for the pause.
    const sizes = preDumped ? [sizeMiB] : [sizeMiB, dirtyMiB];
    for (let round = 1; round <= (rounds ?? (quick ? 1 : 3)); round += 1) {
      workplace.say(`migration-native, round ${round}`);
      for (const size of sizes) await compare(scene, size, measurements);
    }
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    killMigratables();
    await rack.cluster.dispose();
  }
  return measurements.rows("migration-native");
}

async function compare(scene: Scene, sizeMiB: number, measurements: Measurements): Promise<void> {
  const own = await measure(scene, move, sizeMiB);
  const plain = await measure(scene, dumpAndRestore, sizeMiB);
  const name = `${sizeMiB} MiB job that rewrites ${dirtyPercent} %, ${own.preDumped ? "with" : "without"} pre-dumps`;
  for (const [server, { pauseMs, dumpMs }] of Object.entries({ [ours]: own, [rival]: plain })) {
    measurements.add(`${name}: pause`, server, "ms", pauseMs);
    measurements.add(`${name}: dump and transfer`, server, "ms", dumpMs);
    measurements.add(`${name}: restore and handover`, server, "ms", pauseMs - dumpMs);
  }
}

/** Throws if the job's checksums differ from those of an undisturbed run. */
async function measure(scene: Scene, way: typeof move, sizeMiB: number): Promise<Pause> {
  writeFileSync(scene.criuLog, "");
  const { pauseMs, output } = await way(scene, sizeMiB);
  await assertUnmovedOutput(scene.program, [`${sizeMiB}`, `${dirtyPercent}`], output);
  const log = readFileSync(scene.criuLog, "utf8");
  const startOf = (action: string): number => Number(new RegExp(`^${action} (\\d+)`, "m").exec(log)?.[1]);
  const dumpMs = startOf("restore") - startOf("dump");
  assert.ok(pauseMs > dumpMs, `the job reported a pause of ${pauseMs} ms, but its dump took ${dumpMs} ms`);
  return { pauseMs, dumpMs, preDumped: log.includes("pre-dump") };
}

/** Returns the number of lines after which the job has read all of its memory. It reads 4 MB for each line. */
function linesPerPass(sizeMiB: number): number {
  return Math.ceil((sizeMiB * 2 ** 20) / 4e6) + 1;
}

async function move({ rack, program }: Scene, sizeMiB: number): Promise<Run> {
  const job = await rack.start("-n", "n002", program, `${sizeMiB}`, `${dirtyPercent}`, "0");
  const lines = (): number => job.stdout().split("\n").length;
  const longestPauseMs = async (): Promise<number> => {
    const before = job.stderr().length;
    job.child.kill("SIGUSR2");
    await until("the job reports its pause", () => job.stderr().length > before);
    return Number(job.stderr().slice(before));
  };
  await job.progresses();
  await longestPauseMs();
  const { exitCode, stderr } = await rack.migrate(job.id, "n003");
  assert.equal(exitCode, 0, stderr);
  await job.progresses();
  const pauseMs = await longestPauseMs();
  const lastLine = lines() + linesPerPass(sizeMiB);
  await until("the job has read all of its memory", () => lines() > lastLine);
  job.child.kill("SIGUSR1");
  await job.ended;
  return { pauseMs, output: job.stdout() };
}

async function dumpAndRestore({ rack, program }: Scene, sizeMiB: number): Promise<Run> {
  const criu = rack.cluster.criu(1);
  const script = `${privateRun}
    cd /run
    ${criu} check --feature mem_dirty_track >/dev/null 2>&1 || true
    setsid ${program} ${sizeMiB} ${dirtyPercent} 0 </dev/null >>out 2>>pauses &
    pid=$!
    report() { : >pauses; kill -USR2 $pid; until [ -s pauses ]; do sleep 0.05; done; }
    until [ -s out ]; do sleep 0.05; done
    report
    ${criu} dump --no-default-config --manage-cgroups=ignore --images-dir . --tree $pid
    wait
    ${criu} restore --no-default-config --manage-cgroups=ignore --images-dir . --restore-detached
    last=$(($(wc -l <out) + ${linesPerPass(sizeMiB)}))
    until [ $(wc -l <out) -gt $last ]; do sleep 0.05; done
    report
    cat pauses
    head -n $last out`;
  // The PID namespace keeps the job's ID free for the restore, and ends the job with the script.
  const { stdout } = await execa("unshare", ["--pid", "--kill-child", "--mount-proc", "sh", "-ec", script], {
    stripFinalNewline: false,
    timeout: 300_000,
    killSignal: "SIGKILL",
  });
  return { pauseMs: Number.parseInt(stdout, 10), output: stdout.slice(stdout.indexOf("\n") + 1) };
}
