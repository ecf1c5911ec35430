import { parseArgs } from "node:util";
import { timeFactor } from "../support/general/time-limit.ts";
import type { Selection } from "./levels.ts";
import { isSubject, subjectNames } from "./subjects.ts";

const subjectList = subjectNames.join(", ").replaceAll(/(.{1,90})(?: |$)/g, "  $1\n");

export const usage = `Usage: scripts/test [LEVEL] [--subject NAME]... [--restart] [--list] [--verbose] [PATTERN...]

Installs the Debian packages that the selected tests need, and runs them. It needs root. The default run
has the static checks, the unit tests, real DHCP, TFTP, HTTP and NFS clients, the stored state of each
release, and one boot in QEMU that runs a job.

Levels:
  --quick     only the static checks and the unit tests, as scripts/check runs them without root
  --ci        the default run, and most other short tests
  --release   --ci, the remaining boots, and the long tests of the packages, upgrades, Vagrant and
              the tutorial
  --full      --release, and the long tests of all subjects
  --soak      only the endurance tests and the tests of the benchmark

Options:
  --subject NAME  run the short and long tests of a subject; with a level, add them to it
  PATTERN         run only the files whose path contains PATTERN or matches it as a glob. Without a
                  level, it selects from --ci, or longer tests if it matches nothing else. With
                  --release, it selects from all tests. The static checks are static/types,
                  static/lint, static/format, static/unused, static/shell and static/c
  --restart       run all files again. Otherwise, subjects and the levels from --ci on leave out the
                  files that have passed with the same code, unless a PATTERN selects them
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
  scripts/test --full cabinet

Exit status: 0 all passed, 1 something failed, 2 wrong usage, 130 interrupted.`;

export type Options = Selection & { restart: boolean; list: boolean; verbose: boolean; help: boolean };

/** @throws Error if an argument or the factor for time limits is invalid */
export function parseOptions(args: readonly string[], env: NodeJS.ProcessEnv): Options {
  const flag = { type: "boolean", default: false } as const;
  const { positionals, values } = parseArgs({
    args: [...args],
    options: {
      quick: flag,
      ci: flag,
      release: flag,
      full: flag,
      soak: flag,
      subject: { type: "string", multiple: true, default: [] },
      restart: flag,
      list: flag,
      verbose: flag,
      help: { ...flag, short: "h" },
    },
    allowPositionals: true,
  });
  const { restart, list, verbose, help } = values;
  timeFactor(env);
  const names = values.subject.flatMap((text) => text.split(","));
  const unknown = names.find((name) => !isSubject(name));
  if (unknown !== undefined)
    throw new Error(`unknown subject "${unknown}"; the subjects are:\n${subjectList.trimEnd()}`);
  // --quick limits a run, and of the other levels the largest includes the rest.
  const given = (["quick", "soak", "full", "release", "ci"] as const).filter((name) => values[name]);
  if (values.soak && given.length > 1) throw new Error("--soak cannot be combined with another level");
  if (values.quick && names.length > 0) throw new Error("--quick cannot be combined with --subject");
  const level = given[0] ?? (names.length === 0 ? "default" : undefined);
  return { level, subjects: names.filter(isSubject), patterns: positionals, restart, list, verbose, help };
}
