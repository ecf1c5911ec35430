import { parseArgs } from "node:util";
import { timeFactor } from "../support/general/time-limit.ts";
import { budgetMinutes } from "./budget.ts";
import { lastPassesFile } from "./last-passes.ts";
import type { Selection } from "./levels.ts";
import { isSubject, subjectNames } from "./subjects.ts";

const subjectList = subjectNames.join(", ").replaceAll(/(.{1,90})(?: |$)/g, "  $1\n");

export const usage = `Usage: scripts/test [LEVEL] [--subject NAME]... [--restart] [--list] [--verbose] [PATTERN...]

Installs the Debian packages that the selected tests need, and runs them. It needs root. Without a level,
it runs the first part of --ci: the static checks, the unit tests, real DHCP, TFTP, HTTP and NFS clients,
the stored state of each release, and one boot in QEMU that runs a job.

Levels:
  --quick     while you work: the static checks and the unit tests, as scripts/check runs them
  --ci        for a submission: all short tests, and ${budgetMinutes} minutes of long tests
  --full      everything: all short and long tests

Options:
  --outdated      run only the long tests that have not passed with the present source of their subjects.
                  Subjects and patterns narrow it. Each pass is recorded in ${lastPassesFile}
  --subject NAME  run the short and long tests of a subject; with a level, add them to it
  PATTERN         run only the files whose path contains PATTERN or matches it as a glob. Without a
                  level, it selects short tests, or long ones if it matches nothing else. The static
                  checks are static/types, static/lint, static/format, static/unused, static/shell
                  and static/c
  --restart       run all files again. Otherwise, --ci, --full and --subject leave out the files that
                  have passed with the same code, unless a PATTERN selects them
  --list          print what would run, and on standard error what would be installed
  --verbose       also print the output of files that pass

Subjects:
${subjectList}
A boot or interop file that fails runs once more at the end, alone, unless a PATTERN without a level has
selected it. If it passes then, the summary names it as flaky, and it does not fail the run.

On a slow machine, set PROVISION_TEST_TIME_FACTOR to a number that multiplies the tests' time limits.

Examples:
  scripts/test dhcp
  scripts/test --subject storage
  scripts/test --full busybox
  scripts/test --outdated --subject nfs

Exit status: 0 all passed, 1 something failed, 2 wrong usage, 130 interrupted.`;

export type Options = Selection & {
  outdated: boolean;
  restart: boolean;
  list: boolean;
  verbose: boolean;
  help: boolean;
};

/** @throws Error if an argument or the factor for time limits is invalid */
export function parseOptions(args: readonly string[], env: NodeJS.ProcessEnv): Options {
  const flag = { type: "boolean", default: false } as const;
  const { positionals, values } = parseArgs({
    args: [...args],
    options: {
      quick: flag,
      ci: flag,
      full: flag,
      outdated: flag,
      subject: { type: "string", multiple: true, default: [] },
      restart: flag,
      list: flag,
      verbose: flag,
      help: { ...flag, short: "h" },
    },
    allowPositionals: true,
  });
  const { outdated, restart, list, verbose, help } = values;
  timeFactor(env);
  const names = values.subject.flatMap((text) => text.split(","));
  const unknown = names.find((name) => !isSubject(name));
  if (unknown !== undefined)
    throw new Error(`unknown subject "${unknown}"; the subjects are:\n${subjectList.trimEnd()}`);
  // --quick limits a run, and of the other levels the largest includes the rest.
  const given = (["quick", "full", "ci"] as const).find((name) => values[name]);
  if (outdated && given !== undefined) throw new Error(`--outdated cannot be combined with --${given}`);
  if (values.quick && names.length > 0) throw new Error("--quick cannot be combined with --subject");
  const level = given ?? (names.length > 0 ? undefined : outdated ? "full" : "default");
  const subjects = names.filter(isSubject);
  return { level, subjects, patterns: positionals, outdated, restart, list, verbose, help };
}
