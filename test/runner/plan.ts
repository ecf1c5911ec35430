import { matchesGlob } from "node:path";
import { levelOf, runsLong, select, type Selection } from "./levels.ts";

/** One command of a test run: a static check, an image build or a test file. */
export type Job = {
  name: string;
  /** The heading under which its time is summed. */
  step: string;
  /** Absent for a test file, whose name is its path. */
  command?: readonly string[];
  /** The test files that share its process, if there are several. */
  files?: readonly string[];
  /** Set if the file also runs its long scenarios. */
  long?: boolean;
  /** Set for a boot that CI runs after the other short tests, and only until its deadline. */
  hasDeadline?: boolean;
  /** Processor cores that it keeps busy. */
  cores: number;
  /** Names of the jobs that must pass first. */
  needs: readonly string[];
  /** Set for a job that may take longer than those of CI. */
  timeoutMinutes?: number;
  /** The limit for each of its tests that declares none. */
  testSeconds?: number;
};

export type Plan = { jobs: readonly Job[]; unmatched: readonly string[] };

/** The longest scenario boots sixteen emulated machines, which takes more than an hour on two slow cores. */
const longTimeoutMinutes = 150;

/** A unit test can get a quarter of a core's speed on a slow CI machine, and `until` needs a minute to report what it has waited for. */
const unitTestSeconds = 180;

const check = (name: string, ...command: string[]): Job => ({
  name: `static/${name}`,
  step: "static checks",
  command,
  cores: 1,
  needs: [],
});

/** Each further thread of the type checker and the linter resolves the same types again, which nearly doubles their CPU time. */
const staticChecks = [
  check("types", "node_modules/.bin/tsc", "--checkers", "1"),
  check("lint", "env", "GOMAXPROCS=1", "node_modules/.bin/oxlint", "--type-aware", "--deny-warnings"),
  check("shell", process.execPath, "test/static/main.ts", "shell"),
  check("c", process.execPath, "test/static/main.ts", "c"),
  check("format", "node_modules/.bin/oxfmt", "--check"),
  check(
    "unused",
    "node_modules/.bin/knip",
    "--include",
    "cycles,files,dependencies,unlisted,exports,types,duplicates",
  ),
];

const image = (name: string, needs: readonly string[]): Job => ({
  name: `image/${name}`,
  step: "images",
  command: ["scripts/provision", "build-image", name],
  cores: 1,
  needs,
});

// The busybox image takes its kernel from the Debian image.
const images = [image("debian-13", []), image("busybox", ["image/debian-13"])];
const imageNames = images.map(({ name }) => name);

/**
 * These jobs run only for the one test that needs them: the packages are large, and the emulated build would use up much of the
 * test's time limit. The build runs alone, because other tests build images in the same store.
 */
const arm64: { test: string; jobs: readonly Job[] } = {
  test: "test/boot/arm64.full.test.ts",
  jobs: [
    {
      name: "image/arm64-lab-packages",
      step: "images",
      command: ["scripts/install-packages", "qemu-system-arm", "qemu-efi-aarch64", "u-boot-qemu"],
      cores: Infinity,
      needs: [],
    },
    {
      name: "image/debian-13-arm64",
      step: "images",
      command: ["scripts/provision", "build-image", "debian-13", "--architecture", "arm64"],
      timeoutMinutes: longTimeoutMinutes,
      cores: Infinity,
      needs: [],
    },
  ],
};

/**
 * Kinds of test file. The boots start first, and the others in this order. An emulated machine
 * keeps a core busy; the other tests spend part of their time waiting, so more of them run at once than there are cores.
 */
const suites = [
  { files: "test/compat/**", step: "compatibility", cores: 1, needs: [] },
  { files: "test/fuzz/**", step: "fuzz", cores: 1, needs: [] },
  { files: "test/interop/**", step: "real clients", cores: 0.5, needs: [] },
  { files: "test/unit/**", step: "unit tests", cores: 0.5, needs: [], testSeconds: unitTestSeconds },
  { files: "test/boot/*", step: "boots", cores: 2, needs: imageNames },
  { files: "test/boot/one-core/*", step: "boots", cores: 1, needs: imageNames },
];

/** Returns true for the test files that need root. */
export const needsRoot = ({ name }: Job): boolean => /^test\/(?:interop|compat|boot)\//.test(name);

/** Runs alone, after the others: its thousand simulated machines have the time-outs of real firmware. */
const storm = "test/interop/simulate.full.test.ts";

/** Each of these files runs two heads and three members of etcd, and restarts them all the time. */
const pairFaults = "test/interop/pair-faults/";

/** These files need the images, but boot no machine and mostly wait for Slurm. */
const slurmInNamespaces = "test/boot/one-core/slurm-";

/** The long scenarios of these files use the images, although their folder does not. */
const pairsWithImages = /^test\/interop\/(?:either-head|foreign-files|slurm-takeover)\./;

/** Returns the job of a test file, with its exceptions from the suite. */
function testJob(name: string, suite: Omit<Job, "name">, long: boolean): Job {
  const job: Job = { name, ...suite, ...(long ? { long, timeoutMinutes: longTimeoutMinutes } : {}) };
  if (name === arm64.test) job.needs = [...job.needs, ...arm64.jobs.map((each) => each.name)];
  // The machines of a short test wait for each other often enough to leave room for a small file.
  if (job.cores === 2 && !long) job.cores = 1.5;
  if (name.startsWith(pairFaults)) job.cores = 1;
  if (name.startsWith(slurmInNamespaces)) job.cores = 0.5;
  if (long && pairsWithImages.test(name)) job.needs = imageNames;
  if (job.step === "boots" && levelOf(name) === "default") job.needs = ["image/debian-13"];
  return name === storm ? { ...job, step: "boot storm", cores: Infinity } : job;
}

/** Boots take longest. If they start first, short files keep all cores busy until the end. */
const startOrder = ({ name, step }: Job): number => (name === storm ? 2 : step === "boots" ? 0 : 1);

/**
 * Returns the selected jobs and the jobs they need, in starting order. `files` keep their order within a suite.
 * @throws Error if a file belongs to no suite, as it would never run
 */
export function planRun(files: readonly string[], selection: Selection): Plan {
  const stray = files.filter((file) => !suites.some((suite) => matchesGlob(file, suite.files)));
  if (stray.length > 0) throw new Error(`no suite in test/runner/plan.ts includes ${stray.join(", ")}`);
  const tests = suites.flatMap(({ files: glob, ...suite }) =>
    files
      .filter((file) => matchesGlob(file, glob))
      .map((name) => testJob(name, suite, runsLong(name, selection))),
  );
  const all = [
    ...images,
    ...staticChecks,
    ...tests.toSorted((left, right) => startOrder(left) - startOrder(right)),
  ];
  const { selected, unmatched } = select(
    all.map(({ name }) => name),
    selection,
  );
  const needed = all.flatMap(({ name, needs }) => (selected.includes(name) ? needs : []));
  const names = new Set([...selected, ...needed]);
  return { jobs: [...arm64.jobs, ...all].filter(({ name }) => names.has(name)), unmatched };
}

/** Returns the jobs of these files, with their long scenarios, and the jobs they need. */
export function planLongRun(files: readonly string[]): readonly Job[] {
  return planRun(files, { level: "full", patterns: ["test/**"] }).jobs;
}
