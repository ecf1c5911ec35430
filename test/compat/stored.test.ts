/** Checks that this checkout opens the stored state of every release. */
import { test } from "node:test";
import { isStoredSuite, readReleases } from "./fixtures.ts";
import { replaySuites } from "./replay-suites.ts";

for (const release of readReleases())
  test(`${release.name}: its stored state opens with every value`, (context) =>
    replaySuites(context, release, Object.keys(release.suites).filter(isStoredSuite)));
