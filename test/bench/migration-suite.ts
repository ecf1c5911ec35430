import { type BootLab, bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { criuImage } from "../support/images/criu-image.ts";
import { labJobs } from "../support/lab/lab-jobs.ts";
import { compileMigrationJob, killMigratables } from "../support/migration/migration-job.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const rival = "criu dump and restore";

/** The share of its memory that the job keeps rewriting, in per cent. */
const dirtyShares = [5, 100];

/**
 * The pause of a job of 64 MiB, as the job itself measures it: moved between two lab nodes, and dumped to memory and restored on one.
 */
export async function migrationSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const lab = bootLab(`bench-${process.pid}`);
  try {
    workplace.say("migration, booting two nodes");
    const image = ["--image", await criuImage(), "--image-store", imageStore];
    const machines = ["--nodes", "2", "--firmware", "bios"];
    expectSuccess(await lab.lab("up", ...machines, ...image), ["lab up"]);
    const jobs = labJobs(lab);
    await jobs.prepare(["n001", "n002"]);
    const program = await compileMigrationJob(lab.paths.shared);
    for (let round = 0; round <= (quick ? 1 : 3); round += 1) {
      for (const dirty of round === 0 ? dirtyShares.slice(0, 1) : dirtyShares) {
        const name = `pause of a 64 MiB job that rewrites ${dirty} % of its memory`;
        const argv = ["64", `${dirty}`, "0"];
        const [own, plain] = [await movedPauseMs(jobs, [program, ...argv]), await plainPauseMs(lab, argv)];
        workplace.say(`migration, ${round === 0 ? "warm-up" : name}: ${own} ms, ${rival} ${plain} ms`);
        if (round === 0) continue;
        measurements.add(name, ours, "ms", own);
        measurements.add(name, rival, "ms", plain);
      }
    }
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    killMigratables();
    await lab.lab("down");
  }
  return measurements.rows("migration");
}

/** Returns the mean of a move there and back, which cancels the difference between the nodes' clocks. */
async function movedPauseMs(jobs: ReturnType<typeof labJobs>, argv: readonly string[]): Promise<number> {
  const job = await jobs.start("-n", "n001", ...argv);
  const longestPauseMs = async (): Promise<number> => {
    await job.progresses();
    const before = job.stderr();
    job.child.kill("SIGUSR2");
    return Number(
      await eventually("the job reports", 120, async () => job.stderr().slice(before.length) || undefined),
    );
  };
  await longestPauseMs();
  let totalMs = 0;
  for (const node of ["n002", "n001"]) {
    expectSuccess(await jobs.run("mexec", ["--migrate", job.id, node]), ["mexec --migrate"]);
    totalMs += await longestPauseMs();
  }
  job.child.kill("SIGUSR1");
  await job.ended;
  return totalMs / 2;
}

async function plainPauseMs({ on }: BootLab, argv: readonly string[]): Promise<number> {
  const script = `set -e
    cd "$(mktemp -d -p /dev/shm)"
    setsid sh -c 'echo $$ >pid; exec /shared/migration-job ${argv.join(" ")}' </dev/null >>out 2>>pauses &
    until [ -s out ]; do sleep 0.2; done
    pid=$(cat pid)
    report() { : >pauses; kill -USR2 $pid; until [ -s pauses ]; do sleep 0.2; done; }
    report
    criu dump --tree $pid --images-dir .
    wait
    criu restore --restore-detached --images-dir .
    report
    kill $pid
    cat pauses
    rm -r "$PWD"`;
  return Number(await on("n001", script));
}
