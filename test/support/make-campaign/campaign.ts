import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { timeLimit } from "../time-limit.ts";
import { type Files, generateProject } from "./project.ts";
import { type BuildResult, type CampaignRack, startCampaignRack, user } from "./rack.ts";
import { describeTree, sortLines, writeTree } from "./tree.ts";

type Totals = { builds: number; failed: number; crashes: number; local: number; remote: number };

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
    const env = { ROUND: String(round) };
    // With -k, the files of a failed build do not depend on the order of the rules.
    const builds = Promise.all([
      rack.run(ofMake, ["make", "-skj"], env),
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
  }
  for (const directory of [ofMake, ofMpmake]) rmSync(directory, { recursive: true });
}

/** Declares a test that builds, edits and rebuilds the projects of consecutive seeds with both make and mpmake. */
export function testAgainstMake(firstSeed: number, count: number): void {
  test("mpmake gives the files, output and status of make -j", timeLimit(180 + 20 * count), async (t) => {
    const rack = await startCampaignRack();
    t.after(rack.dispose);
    const totals: Totals = { builds: 0, failed: 0, crashes: 0, local: 0, remote: 0 };
    for (let seed = firstSeed; seed < firstSeed + count; seed++)
      await t.test(`seed ${seed}`, () => compareBuilds(rack, seed, totals));
    const { builds, failed, crashes, local, remote } = totals;
    t.diagnostic(`${builds} equal builds, of which ${failed} failed and ${crashes} lost a node`);
    t.diagnostic(`${remote} of ${local + remote} lines ran on nodes`);
    assert.ok(remote > 0, "no line ran on a node");
  });
}
