/** Replays the suites that check the releases' interfaces. stored.test.ts replays those that read their stored state. */
import { test } from "node:test";
import { fullRun } from "../support/general/long-test.ts";
import { isStoredSuite, readReleases, type Release } from "./fixtures.ts";
import { replaySuites } from "./replay-suites.ts";

const releases = readReleases();

/** A later recording of a suite has its steps too, so only `--full` replays both. */
function isReplayed(release: Release, suite: string): boolean {
  const isLater = ({ state }: Release): boolean => state.savedAtMs > release.state.savedAtMs;
  return fullRun || !releases.some((other) => isLater(other) && suite in other.suites);
}

for (const release of releases) {
  const names = Object.keys(release.suites).filter(
    (name) => !isStoredSuite(name) && isReplayed(release, name),
  );
  if (names.length > 0)
    test(`${release.name}: recorded steps give the same results`, (context) =>
      replaySuites(context, release, names));
}
