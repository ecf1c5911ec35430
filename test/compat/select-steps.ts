/** Chooses the steps of the scenario that the recorder runs against a release. */
import { isDeepStrictEqual } from "node:util";
import {
  commandLineOf,
  describeStep,
  type Interface,
  isStoredSuite,
  type Release,
  requestsRoute,
  setupSuite,
  type Step,
} from "./fixtures.ts";

/** Returns the flags of each command and tool. */
export function flagsByCommand({ commands, tools }: Interface): Map<string, string[]> {
  const entries = Object.entries(commands).map(([name, { flags }]) => [name, Object.keys(flags)] as const);
  return new Map([...entries, ...Object.entries(tools)]);
}

/** Returns true if a command line runs the command, or one of its subcommands. */
export function runsCommand(line: readonly string[], command: string): boolean {
  return `${line.join(" ")} `.startsWith(`${command} `);
}

/** A flag that neither interface has is not newer: such a step checks the error. */
function newerFeatureOf(step: Step, release: Interface, today: Interface): string | undefined {
  const line = commandLineOf(step);
  const released = flagsByCommand(release);
  for (const [command, flags] of flagsByCommand(today)) {
    if (!runsCommand(line, command)) continue;
    const known = released.get(command);
    if (known === undefined) return command;
    const newer = flags.find(
      (flag) => !known.includes(flag) && line.some((word) => word.split("=")[0] === flag),
    );
    if (newer !== undefined) return newer;
  }
  if (release.routes.some((route) => requestsRoute(step, route))) return undefined;
  return today.routes.find((route) => requestsRoute(step, route));
}

/** Omits the steps that use a command, flag or route added after the release, and the suites that another recording already holds. */
export function selectSteps(
  scenario: Record<string, Step[]>,
  release: Interface,
  today: Interface,
  others: readonly Pick<Release, "name" | "suites">[],
): { suites: Record<string, Step[]>; omitted: string[] } {
  const suites: Record<string, Step[]> = {};
  const omitted: string[] = [];
  for (const [name, all] of Object.entries(scenario)) {
    const steps = all.filter((step) => {
      const feature = newerFeatureOf(step, release, today);
      if (feature !== undefined) omitted.push(`${describeStep(step)}: the release has no ${feature}`);
      return feature === undefined;
    });
    const holder = others.find((other) =>
      isDeepStrictEqual(
        other.suites[name]?.map(({ step }) => step),
        steps,
      ),
    );
    // Each release must write and read its own stored state.
    if (holder === undefined || name === setupSuite || isStoredSuite(name)) suites[name] = steps;
    else omitted.push(`the suite ${name}: ${holder.name} has the same steps`);
  }
  return { suites, omitted };
}
