import assert from "node:assert/strict";
import { test } from "node:test";
import type { Placer } from "../../../../../agent/cluster/jobs/placer.ts";
import { inSharedDirectory } from "../../../../../agent/cluster/jobs/shared-placement.ts";
import type { Peers } from "../../../../../agent/cluster/peers/channel.ts";
import { PathComparison } from "../../../../../agent/cluster/shared/path-comparison.ts";
import { SharedDirectories } from "../../../../../agent/cluster/shared/shared-directories.ts";
import { peerPair, testMember } from "../../../../support/cluster/peer-pair.ts";

/** n001 submits jobs. Each other node has the listed NFS mounts, or refuses the request for them. */
function cluster(others: (string[] | "refuses")[]) {
  const clock = { ms: 0 };
  const directoriesOf = (peers: Peers, mounts: readonly string[]): SharedDirectories =>
    new SharedDirectories({
      peers,
      exported: [],
      say: assert.fail,
      nowMs: () => clock.ms,
      mountinfo: () =>
        mounts.map((path) => `9 1 0:5 / ${path} rw - nfs4 h:${path} rw,addr=10.0.0.1`).join("\n"),
    });
  const members = [1, ...others.map((_, index) => index + 2)].map((id) => testMember(id));
  const links = others.map((mounts, index) => {
    const { first, second } = peerPair(testMember(1), testMember(index + 2));
    if (mounts !== "refuses") directoriesOf(second, mounts);
    return first;
  });
  const peers: Peers = {
    open: (id, kind, hello) => (links[id - 2] ?? assert.fail()).open(id, kind, hello),
    handle: () => undefined,
  };
  // Selects the first permitted node, and the home node last.
  const first: Placer = async ({ nodes }) => {
    const chosen = members.slice(1).find(({ name }) => nodes?.includes(name) ?? true);
    if (chosen === undefined && nodes?.includes("down"))
      return { kind: "nowhere", message: "", why: () => [] };
    return chosen === undefined
      ? { kind: "home", place: { usedMiB: 0, end: () => undefined }, why: () => [] }
      : {
          kind: "node",
          member: chosen.id,
          name: chosen.name,
          reservation: 1,
          end: () => undefined,
          why: () => [],
        };
  };
  const shared = directoriesOf(peers, ["/shared", "/home"]);
  const comparison = new PathComparison({ peers, shared });
  const place = inSharedDirectory(first, {
    node: () => "n001",
    shared,
    comparison,
    allMembers: () => members,
    load: () => undefined,
  });
  const nodeFor = async (path: string, nodes?: string[]): Promise<string> => {
    const placed = await place(
      { cores: 1, best: false, uid: 1000, home: "avoid", ...(nodes === undefined ? {} : { nodes }) },
      { signal: new AbortController().signal, directory: { path, required: nodes === undefined } },
    );
    return placed.kind === "node" ? placed.name : placed.kind;
  };
  return { nodeFor, clock };
}

test("a job goes only to a node that mounts its directory", async () => {
  const { nodeFor } = cluster([["/shared"], ["/shared", "/home"]]);
  assert.equal(await nodeFor("/home/ada"), "n003");
  assert.equal(await nodeFor("/shared/a"), "n002");
  assert.equal(await nodeFor("/shared/../home/ada"), "n003");
});

test("a job stays at home until another node has mounted its directory", async () => {
  const mounts = ["/shared"];
  const { nodeFor, clock } = cluster([mounts]);
  assert.equal(await nodeFor("/home/ada"), "home");
  mounts.push("/home");
  clock.ms += 6000;
  assert.equal(await nodeFor("/home/ada"), "n002");
});

test("a node whose mounts are unknown gets no job", async () => {
  const { nodeFor } = cluster(["refuses"]);
  assert.deepEqual([await nodeFor("/shared/a"), await nodeFor("/home/ada")], ["home", "home"]);
});

test("among the nodes that the user selects, those with the directory come first", async () => {
  const { nodeFor } = cluster([[], ["/home"]]);
  assert.equal(await nodeFor("/home/ada", ["n002", "n003"]), "n003");
  assert.equal(await nodeFor("/home/ada", ["n002"]), "n002");
  assert.equal(await nodeFor("/home/ada", ["n002", "down"]), "n002");
});

test("the search ends in a large cluster in which no node has the directory", async () => {
  const { nodeFor } = cluster(Array.from({ length: 100 }, () => []));
  assert.equal(await nodeFor("/home/ada"), "home");
});
