import assert from "node:assert/strict";
import { test } from "node:test";
import { type Selection, selectMembers } from "../../../../../agent/cluster/jobs/selection.ts";
import { testMember } from "../../../../support/cluster/peer-pair.ts";

const head = testMember(0, { name: "head", role: "head", architecture: "amd64" });
const intel = testMember(1, { architecture: "amd64", groups: ["mixed"] });
const arm = testMember(2, { architecture: "arm64", groups: ["mixed", "arm"] });
/** The head lists a node that has never booted with its own architecture. */
const unbooted = { ...testMember(3, { architecture: "amd64", groups: ["arm"] }), boot: 0 };
const all = [head, intel, arm, unbooted];
const withoutIntel = [head, arm];

function select(
  options: Partial<Parameters<typeof selectMembers>[0]>,
  live = [head, intel, arm],
  home = "head",
): Selection {
  return selectMembers({ exclude: [], all: false, recipe: false, ...options }, { home, live, all });
}

test("a job keeps the architecture of its home node, also when it is retried", () => {
  assert.deepEqual(select({}), { architecture: "amd64", runsAtHome: true, names: null });
  assert.deepEqual(select({}, undefined, "n002"), { architecture: "arm64", runsAtHome: true, names: null });
  assert.equal(select({ exclude: ["n001"] }, withoutIntel).architecture, "amd64");
});

test("a range permits another architecture only if it has no node like the home node", () => {
  assert.equal(select({ nodes: "n002" }).architecture, "any");
  assert.equal(select({ nodes: "@arm" }).architecture, "any");
  assert.equal(select({ nodes: "@mixed" }).architecture, "amd64");
  assert.equal(select({ nodes: "@mixed", exclude: ["n001"] }).architecture, "amd64");
  assert.throws(() => select({ nodes: "@mixed" }, withoutIntel), {
    message: "no available node in @mixed is amd64; use --architecture arm64 to run on the arm64 nodes",
  });
});

test("a range needs one living node, unless the job runs on all of them", () => {
  const nodes = "n[001-003]";
  assert.deepEqual(select({ nodes }, [head, intel]).names, ["n001", "n002", "n003"]);
  const retry = { nodes, exclude: ["n001"], architecture: "any" };
  assert.deepEqual(select(retry, withoutIntel).names, ["n002", "n003"]);
  assert.equal(select({ nodes: "n001,@arm" }, [head, intel]).architecture, "amd64");
  assert.throws(() => select({ nodes }, [head]), { message: "n001, n002, n003 are down or unreachable" });
  assert.throws(() => select(retry, [head, intel]), { message: "no other node in n[001-003] is up" });
  assert.throws(() => select({ nodes, all: true }), { message: "n003 is down or unreachable" });
});

test("--all skips other architectures with a note, unless they are selected", () => {
  const { names, note } = select({ all: true });
  assert.deepEqual(names, ["n001"]);
  assert.match(note ?? "", /^skipped 1 node .* \(n002\); use --architecture any/);
  assert.deepEqual(select({ all: true, architecture: "any" }).names, ["n001", "n002"]);
  assert.deepEqual(select({ all: true, nodes: "@mixed" }).names, ["n001", "n002"]);
  assert.deepEqual(select({ all: true, architecture: "arm64" }), {
    architecture: "arm64",
    runsAtHome: false,
    names: ["n002"],
    note: "skipped 1 node of another architecture than arm64 (n001)",
  });
  assert.deepEqual(select({ all: true }, [head, intel]), {
    architecture: "amd64",
    runsAtHome: true,
    names: ["n001"],
    down: ["n003"],
  });
});

test("--all reports the nodes of a range that are down, unless they are excluded", () => {
  assert.deepEqual(select({ all: true, nodes: "@mixed" }, withoutIntel).down, ["n001"]);
  assert.deepEqual(select({ all: true, nodes: "all,!n001" }, withoutIntel).down, ["n003"]);
});

test("a head without nodes of its architecture names the option that selects them", () => {
  assert.match(select({}, withoutIntel).note ?? "", /^running locally: .* use --architecture arm64/);
  assert.equal(select({ recipe: true }, withoutIntel).note, undefined);
  assert.throws(
    () => select({ all: true }, withoutIntel),
    /no available node is amd64; use --architecture arm64/,
  );
  assert.equal(select({}, [head]).note, undefined);
});

test("an architecture that no live node has is an error", () => {
  assert.throws(() => select({ architecture: "arm64" }, [head]), { message: "no available node is arm64" });
  assert.throws(() => select({ architecture: "arm64", nodes: "n001" }), /no available node in n001 is arm64/);
});

test("--all does not count a machine that boots from its own disk as down, unless it is named", () => {
  const known = {
    home: "head",
    live: [head, intel],
    all: [head, intel, unbooted, testMember(4, { groups: ["mixed"], bootsLocally: true })],
  };
  const options = { exclude: [], all: true, recipe: false };
  assert.deepEqual(selectMembers(options, known).down, ["n003"]);
  assert.equal(selectMembers({ ...options, nodes: "@mixed" }, known).down, undefined);
  assert.throws(() => selectMembers({ ...options, nodes: "n004" }, known), /n004/);
});
