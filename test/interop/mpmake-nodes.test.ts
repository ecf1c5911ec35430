import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { after, before, beforeEach, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { digestsBelow, writeSmallProject } from "../support/jobs/small-project.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";

/** Builds a C project with mpmake on three full agents in network namespaces. Needs root, cgroup v2, make and a C compiler. */
const parts = 24;
let nodes: ClusterRack;
let tree: string;
let seen: string;
let networks: string[];

/** A compiler wrapper that records its node and is slow enough to run remotely. It hangs on the node that $TRAP names. */
const compiler = `#!/bin/sh
here=$(readlink /proc/self/ns/net)
echo "$here" >> "$SEEN/$$-\${here##*:}"
[ "$here" != "$TRAP" ] || { echo begun > "$SEEN/trapped"; sleep 86321; }
sleep 0.1
exec cc "$@"
`;

before(async () => {
  // With five remote lines at once, this limit makes both other nodes get some, whatever their estimated speeds.
  nodes = await createClusterRack(3, { jobLimit: 3 });
  for (const id of [1, 2, 3]) nodes.start(id);
  await allAlive();
  tree = join(nodes.shared, "tree");
  seen = join(nodes.shared, "seen");
  networks = await Promise.all([1, 2, 3].map(networkOf));
  writeSmallProject(tree, parts);
  writeFileSync(join(tree, "cc"), compiler, { mode: 0o755 });
  writeFileSync(join(tree, "home"), `${networks[0]}\n`);
});

after(async () => await nodes.dispose());

beforeEach(async () => {
  rmSync(seen, { recursive: true, force: true });
  mkdirSync(seen);
  await execa("make", ["-s", "clean"], { cwd: tree });
});

const mpmakeCommand = () => nodes.command(1, "mpmake");
const networkFile = (id: number): string => `--net=/run/netns/${nodes.rack.client(`n00${id}`).namespace}`;

/** Returns the ID of the node's network namespace, as a process on that node sees it. */
async function networkOf(id: number): Promise<string> {
  return (await execa("nsenter", [networkFile(id), "readlink", "/proc/self/ns/net"])).stdout;
}

async function allAlive(): Promise<void> {
  for (const id of [1, 2, 3]) await nodes.knows(id, "1:alive 2:alive 3:alive");
}

/** Builds with one local CPU and six remote slots, so that most lines must run remotely. */
function build(file: string, argv: readonly string[] = [], more: Record<string, string> = {}) {
  const shell = join(nodes.place, "native/mpmake/sh");
  const env = { ...mpmakeCommand().env, SEEN: seen, MPMAKE_SLOTS: "6", MPMAKE_SUMMARY: "1", ...more };
  return execa("nsenter", [networkFile(1), "taskset", "-c", "0", file, ...argv], {
    env: { ...env, MPMAKE_NODE_SHELL: shell, MPMAKE_IGNORE: `${seen}/*` },
    extendEnv: false,
    reject: false,
    cwd: tree,
    timeout: scaled(60_000),
  });
}
const mpmake = (argv: readonly string[] = [], more: Record<string, string> = {}) =>
  build(mpmakeCommand().file, argv, more);

const onTerminal = (argv: string, more: Record<string, string> = {}) =>
  build("script", ["-qec", `${mpmakeCommand().file} ${argv}`, "/dev/null"], more);

/** Returns the number of nodes on which the compiler ran, and the total number of runs. */
function whereSeen(): { machines: number; runs: number } {
  const lines = readdirSync(seen).flatMap((name) =>
    name === "trapped" ? [] : readFileSync(join(seen, name), "utf8").trim().split("\n"),
  );
  return { machines: new Set(lines).size, runs: lines.length };
}

/** Waits until the compiler has started on the node that $TRAP names. */
async function trapped(running: ReturnType<typeof build>): Promise<void> {
  let ended = false;
  void running.finally(() => (ended = true));
  while (!existsSync(join(seen, "trapped"))) {
    if (ended) throw new Error(`no line came to the machine that is to fail: ${(await running).stderr}`);
    await sleep(10);
  }
}

describe("mpmake on several nodes", timeLimit(180), () => {
  let expected: Map<string, string>;

  before(async () => {
    mkdirSync(seen, { recursive: true });
    const made = await build("make", ["-j4"]);
    assert.equal(made.exitCode, 0, made.stderr);
    expected = digestsBelow(tree);
    assert.equal(whereSeen().machines, 1);
  });

  it("builds the same files as make, uses all nodes and keeps local-only recipes local", async () => {
    const result = await mpmake();
    assert.equal(result.exitCode, 0, result.stderr);
    assert.deepEqual(digestsBelow(tree), expected);
    assert.deepEqual(whereSeen(), { machines: 3, runs: parts + 3 }, result.stderr);
    assert.match(result.stderr, /mpmake: \d+ recipes here, \d+ on other nodes/);
  });

  it("retries the lines of a failed node and completes the build", async () => {
    const running = mpmake([], { TRAP: networks[2] ?? "" });
    await trapped(running);
    await nodes.end(3);
    const result = await running;
    assert.equal(result.exitCode, 0, result.stderr);
    assert.match(result.stderr, /n003 .*\nmpmake: retrying .* because/);
    assert.deepEqual(digestsBelow(tree), expected);
    nodes.start(3);
    await allAlive();
  });

  it("completes the build locally if the home node's agent dies", async () => {
    const running = mpmake([], { TRAP: networks[1] ?? "" });
    await trapped(running);
    await nodes.end(1);
    const result = await running;
    assert.equal(result.exitCode, 0, result.stderr);
    assert.deepEqual(digestsBelow(tree), expected);
    nodes.start(1);
    await allAlive();
  });

  it("leaves no jobs or partial files after Ctrl-C", async () => {
    const running = onTerminal("", { TRAP: networks[1] ?? "" });
    await trapped(running);
    running.stdin.write("\x03");
    // Repeats Ctrl-C as a user would: if dash is about to start a program, it defers the signal until that program exits.
    const again = setInterval(() => running.stdin.write("\x03"), 2000);
    const { exitCode } = await running.finally(() => clearInterval(again));
    assert.equal(exitCode, 128 + constants.signals.SIGINT);
    while ((await execa("pgrep", ["-f", "sleep 8632[1]"], { reject: false })).stdout !== "") await sleep(10);
    // The agents learn that the jobs have exited shortly after mpmake returns.
    while ((await nodes.run(1, "mps", ["--all", "--json"])).stdout.trim() !== "[]") await sleep(50);
    // Every remaining file must be complete.
    for (const [name, digest] of digestsBelow(tree)) assert.equal(digest, expected.get(name), name);
  });

  it("shows progress on a terminal", async () => {
    const result = await onTerminal("-s");
    assert.equal(result.exitCode, 0, result.stdout);
    assert.match(result.stdout, /\d+ done, running: \d local, \d remote, average parallelism \d+\.\d/);
    assert.match(result.stdout, /mpmake: \d+ recipes here, \d+ on other nodes/);
  });
});
