import assert from "node:assert/strict";
import { test } from "node:test";
import type { CommandInterface, Interface, Step } from "./fixtures.ts";
import { api, cli, exec } from "./scenario/steps.ts";
import { selectSteps } from "./select-steps.ts";

const command = (...flags: string[]): CommandInterface => ({
  required: 0,
  arguments: {},
  flags: Object.fromEntries(flags.map((flag) => [flag, "none"])),
  mandatoryFlags: [],
});

const release: Interface = {
  commands: { "provision render": command("--json") },
  tools: { mexec: ["-n"] },
  routes: ["GET /api/v1/nodes/:name"],
  configurationKeys: [],
};

const today: Interface = {
  commands: { "provision render": command("--json", "--new"), "provision etcd": command() },
  tools: { mexec: ["-n", "--new"] },
  routes: [...release.routes, "GET /api/v1/nodes/:name/new"],
  configurationKeys: [],
};

test("steps with a command, flag or route that is newer than the release are omitted", () => {
  const kept = [
    cli("render --json"),
    cli("render --no-such-flag"),
    api("GET /api/v1/nodes/n1"),
    api("GET /missing"),
  ];
  const newer = [
    cli("etcd"),
    cli("render --new"),
    exec("mexec --new=1 true"),
    api("GET /api/v1/nodes/n1/new?a=1"),
  ];
  const { suites, omitted } = selectSteps({ all: [...newer, ...kept] }, release, today, []);
  assert.deepEqual(suites, { all: kept });
  assert.equal(omitted.length, newer.length);
});

test("a suite that another recording holds is omitted, unless it writes or reads the stored state", () => {
  const steps: Step[] = [cli("render")];
  const recorded = steps.map((step) => ({ step, expected: null }));
  const other = {
    name: "old",
    suites: { setup: recorded, "stored-state": recorded, same: recorded, grown: recorded },
  };
  const scenario = {
    setup: steps,
    "stored-state": steps,
    same: steps,
    grown: [...steps, cli("render --json")],
  };
  const { suites } = selectSteps(scenario, release, today, [other]);
  assert.deepEqual(Object.keys(suites), ["setup", "stored-state", "grown"]);
});
