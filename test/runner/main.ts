import { setMaxListeners } from "node:events";
import { globSync, statSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { execute } from "./execute.ts";
import { planRun } from "./plan.ts";
import { outcomeText, summaryText } from "./report.ts";
import { runJobs } from "./schedule.ts";

const usage = `Usage: scripts/test [--full] [--list] [--verbose] [PATTERN...]

Installs what the tests need, then runs the static checks, the unit, fuzz and compatibility tests, the
servers against real clients, and boots in QEMU. Everything except static checks and unit tests needs root.

  PATTERN     run only the files whose path contains PATTERN or matches it as a glob, and build the
              images they need; the static checks are static/types, static/lint, static/format and
              static/unused
  --full      add the long scenarios
  --list      print what would run
  --verbose   also print the output of files that pass

Examples:
  scripts/test dhcp
  scripts/test static/ test/unit/
  scripts/test --full cabinet

Exit status: 0 all passed, 1 something failed, 2 wrong usage, 130 interrupted.`;

function usageError(message: string): never {
  console.error(`test: ${message}\nSee scripts/test --help.`);
  process.exit(2);
}

function parseCommandLine(): { patterns: string[]; flags: Partial<Record<string, boolean>> } {
  const flag = { type: "boolean" } as const;
  try {
    const { positionals, values } = parseArgs({
      options: { full: flag, list: flag, verbose: flag, help: { ...flag, short: "h" } },
      allowPositionals: true,
    });
    return { patterns: positionals, flags: values };
  } catch (error) {
    return usageError(error instanceof Error ? error.message : String(error));
  }
}

async function main(): Promise<number> {
  const { patterns, flags } = parseCommandLine();
  const { full = false, list = false, verbose = false, help = false } = flags;
  if (help) {
    console.log(usage);
    return 0;
  }
  // Large files tend to run long; starting them first keeps the cores busy until the end.
  const files = globSync("test/**/*.test.ts").toSorted(
    (left, right) => statSync(right).size - statSync(left).size,
  );
  const { jobs, unmatched } = planRun(files, { patterns, full });
  if (unmatched.length > 0) usageError(`no test file matches ${unmatched.join(", ")}`);
  if (list) {
    for (const { name } of jobs) console.log(name);
    return 0;
  }

  const interruption = new AbortController();
  const { signal } = interruption;
  setMaxListeners(0, signal);
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => interruption.abort());
  const env = {
    // Boot tests act while firmware starts or an array rebuilds, which KVM would finish too soon.
    PROVISION_LAB_ACCELERATOR: "tcg",
    ...process.env,
    ...(full ? { PROVISION_TEST_FULL: "1" } : {}),
  };
  const outcomes = await runJobs(jobs, {
    cores: availableParallelism(),
    signal,
    run: (job) => {
      if (job.step === "boots" || job.step === "images") console.log(`...            ${job.name}`);
      // The fuzzer reads V8's block coverage, which code from the cache does not have.
      const cache = job.name.includes("fuzz")
        ? {}
        : { NODE_COMPILE_CACHE: `${process.cwd()}/.node/compile-cache` };
      return execute(job, { ...env, ...cache }, signal);
    },
    onOutcome: (outcome) => {
      if (!signal.aborted) console.log(outcomeText(outcome, verbose));
    },
  });
  if (signal.aborted) {
    console.error("test: interrupted");
    return 130;
  }
  console.log(summaryText(outcomes, performance.now()));
  return outcomes.some(({ failed }) => failed > 0) ? 1 : 0;
}

process.exitCode = await main();
