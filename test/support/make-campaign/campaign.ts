import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { timeLimit } from "../general/time-limit.ts";
import { type Files, generateProject } from "./project.ts";
import { type BuildResult, type CampaignRack, startCampaignRack, user } from "./rack.ts";
import { describeTree, sortLines, writeTree } from "./tree.ts";

/** `free` counts the lines that may leave in builds without --force-remote, and `left` those of them that did. */
type Totals = Record<"builds" | "failed" | "crashes" | "local" | "remote" | "free" | "left", number>;

/** File times advance in ticks of up to 10 ms, and an edit must be newer than the last target. */
const fileTimeStepMs = 20;

const describeOutcome = (directory: string, result: BuildResult): Files => ({
  ...describeTree(directory),
  "exit status": String(result.exitCode),
  "standard output": sortLines(result.stdout),
});

function differences(expected: Files, found: Files): string[] {
  return Object.keys({ ...expected, ...found })
    .filter((key) => expected[key] !== found[key])
    .map((key) => `${key}: make ${JSON.stringify(expected[key])}, mpmake ${JSON.stringify(found[key])}`);
}

async function compareBuilds(rack: CampaignRack, seed: number, totals: Totals): Promise<void> {
  const { rounds, options } = generateProject(seed);
  const [ofMake, ofMpmake] = ["make", "mpmake"].map((name) => join(rack.shared, `${name}-${seed}`));
  for (const [round, files] of rounds.entries()) {
    await sleep(fileTimeStepMs);
    for (const directory of [ofMake, ofMpmake]) writeTree(directory, files, user);
    const envFor = (directory: string): Record<string, string> => {
      const places = `${directory}.own/places${round}`;
      writeTree(`${directory}.own`, { [`places${round}/.keep`]: "" }, user);
      // Without the last variable, ccache would preprocess each of the new source files.
      const cache = {
        CCACHE_DIR: `${directory}.own/cache`,
        CCACHE_SLOPPINESS: "include_file_mtime,include_file_ctime",
      };
      return {
        ROUND: String(round),
        HOME: `${directory}.own`,
        PLACES: places,
        MPMAKE_IGNORE: `${places}/*`,
        ...cache,
      };
    };
    const env = envFor(ofMpmake);
    // With -k, the files of a failed build do not depend on the order of the rules.
    const builds = Promise.all([
      rack.run(ofMake, ["make", "-skj"], envFor(ofMake)),
      rack.run(ofMpmake, ["mpmake", "-sk", "-j", "--summary", ...options], env),
    ]);
    if (await rack.crashDuring(builds)) totals.crashes += 1;
    const [expected, found] = await builds;
    const wrong = differences(describeOutcome(ofMake, expected), describeOutcome(ofMpmake, found));
    const heading = `build ${round + 1} of seed ${seed} differs, with status ${found.exitCode}`;
    assert.ok(wrong.length === 0, [heading, ...wrong, rounds[0]["Makefile"], found.stderr].join("\n"));
    const counts = /(\d+) recipes here, (\d+) on other nodes/.exec(found.stderr);
    assert.ok(counts, found.stderr);
    totals.builds += 1;
    totals.failed += expected.exitCode === 0 ? 0 : 1;
    totals.local += Number(counts[1]);
    totals.remote += Number(counts[2]);
    const notes = options.length > 0 ? [] : readdirSync(env["PLACES"]).filter((name) => name !== ".keep");
    totals.free += notes.length;
    totals.left += notes.filter(
      (name) => !rack.isHome(readFileSync(join(env["PLACES"], name), "utf8")),
    ).length;
  }
  for (const directory of [ofMake, ofMpmake]) rmSync(directory, { recursive: true });
}

/** Declares a test that builds, edits and rebuilds the projects of consecutive seeds with both make and mpmake. */
export function testAgainstMake(firstSeed: number, count: number): void {
  test("mpmake gives the files, output and status of make -j", timeLimit(180 + 20 * count), async (t) => {
    const rack = await startCampaignRack();
    t.after(rack.dispose);
    const totals: Totals = { builds: 0, failed: 0, crashes: 0, local: 0, remote: 0, free: 0, left: 0 };
    for (let seed = firstSeed; seed < firstSeed + count; seed++)
      await t.test(`seed ${seed}`, () => compareBuilds(rack, seed, totals));
    const { builds, failed, crashes, local, remote, free, left } = totals;
    t.diagnostic(`${builds} equal builds, of which ${failed} failed and ${crashes} lost a node`);
    t.diagnostic(`${remote} of ${local + remote} lines ran on nodes`);
    t.diagnostic(`${left} of ${free} lines that may leave did so`);
    assert.ok(left >= free / 2, `only ${left} of ${free} lines that may leave did so`);
  });
}
