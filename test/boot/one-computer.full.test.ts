import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { sourceOf } from "../bench/sources.ts";
import { cacheDirectory } from "../bench/workplace.ts";
import { bootLab, checkout, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { labBuild, writeProgram } from "../support/lab/lab-build.ts";
import { scaled } from "../support/general/time-limit.ts";

/**
 * Diskless nodes with one processor each, booted once: four, and a program that is made up. By hand, `ONE_COMPUTER=6` has so many of them build
 * Lua, and keeps mon's pictures in `recordings/`.
 */
const replayed = process.env["ONE_COMPUTER"];
const names = Array.from(
  { length: Number(replayed ?? 4) },
  (_, index) => `n${String(index + 1).padStart(3, "0")}`,
);
const patience = replayed === undefined ? 1 : 4;
const cluster = bootLab(`one-computer-${process.pid}`);
const { lab, on, paths } = cluster;
const build = labBuild(cluster);
const { tree } = build;
const started = join(paths.shared, "started");
const startedMs = (): number => Number(readFileSync(started, "utf8"));

before(
  async () => {
    const rack = [
      "--nodes",
      `${names.length}`,
      "--firmware",
      "bios",
      "--image",
      "busybox",
      "--image-store",
      imageStore,
    ];
    expectSuccess(await lab("up", ...rack, "--timeout", `${scaled(300 * patience)}`), ["lab up"]);
    if (replayed === undefined) writeProgram(tree, 24, 40);
    else await layLua();
    await build.prepare();
  },
  { timeout: scaled(400_000) * patience },
);

after(async () => void (await lab("down")));

/** The interpreter alone: luac.c has a `main` of its own. */
async function layLua(): Promise<void> {
  const source = await sourceOf(cacheDirectory(process.env), "lua5.4", () => undefined);
  cpSync(join(source, "src"), tree, { recursive: true, filter: (path) => !path.endsWith("luac.c") });
}

type Seen = { atMs: number; members: Told[] };
type Told = { name: string; role: string; state?: string; runnable: number; speed: number };

/** The nodes that are alive, in one sample of mon's. */
const aliveIn = (seen: Seen): Seen["members"] =>
  seen.members.filter(({ role, state }) => role === "node" && state === "alive");

/** The highest load beside the mean; no evenness is told of machines with less than a task each. */
function imbalance(seen: Seen): number {
  const loads = aliveIn(seen).map(({ runnable }) => runnable);
  const mean = loads.reduce((sum, load) => sum + load, 0) / Math.max(1, loads.length);
  return mean < 100 ? Infinity : Math.max(...loads) / mean;
}

function recording(): Seen[] {
  const text = readFileSync(join(paths.shared, "load.jsonl"), "utf8");
  const lines = text.split("\n").filter((line) => line.endsWith("}"));
  return lines.map((line) => JSON.parse(line) as Seen);
}

/** The recording for people: a line for each sample, tasks beside the speed of each node. */
function loads(): string {
  const lines = recording().map((seen) => {
    const each = aliveIn(seen).map(
      ({ name, runnable, speed }) => `${name} ${(runnable / 100).toFixed(1)} x${(speed / 100).toFixed(2)}`,
    );
    return `${new Date(seen.atMs).toISOString()} ${each.join("  ")}`;
  });
  return lines.join("\n");
}

/** From before the start until the row is even, and when the node without power is known to be dead. */
async function keepPictures(even: Seen): Promise<void> {
  const samples = recording();
  const rising = samples.filter(({ atMs }) => atMs > startedMs() && atMs < even.atMs);
  const chosen = [
    samples.findLast(({ atMs }) => atMs <= startedMs()),
    ...rising.filter((_, index) => index % Math.ceil(rising.length / 4) === 0),
    even,
    samples.find(({ members }) => members.some(({ state }) => state === "dead")),
  ];
  const pictures = [`ONE_COMPUTER=${replayed} scripts/test one-computer\n`];
  const file = join(paths.shared, "sample.jsonl");
  for (const seen of chosen.filter((each) => each !== undefined)) {
    writeFileSync(file, `${JSON.stringify(seen)}\n`);
    const env = { LC_ALL: "C", COLUMNS: "100", LINES: "16" };
    const { stdout } = await execa(join(checkout, "scripts/mon"), ["-dt", "--once", "--from", file], { env });
    pictures.push(
      `--- ${((seen.atMs - startedMs()) / 1000).toFixed(1)} s after mpmake began on n001\n${stdout}\n`,
    );
  }
  writeFileSync(join(import.meta.dirname, `recordings/lua-on-${replayed}-nodes.txt`), pictures.join("\n"));
}

const knows = async (node: string): Promise<Seen> =>
  JSON.parse(await on(node, "mon --once --json || echo '{\"members\":[]}'")) as Seen;

test(
  "a build that one node starts spreads evenly, and finishes although a node loses power",
  { timeout: scaled(600_000) * patience },
  async (t) => {
    const expected = await build.expectedDigest();
    for (const name of names) {
      await eventually(`${name} hears of all`, 60, async () =>
        aliveIn(await knows(name)).length === names.length ? true : undefined,
      );
    }
    await on("n001", "(mon --json >/shared/load.jsonl 2>/tmp/mon.err &) ; sleep 3");
    await build.start("n001");
    const even = await eventually(
      "the load is even",
      90,
      async () => {
        const samples = existsSync(started) ? recording() : [];
        return samples.find((seen) => seen.atMs > startedMs() && imbalance(seen) <= 1.5);
      },
      async () => build.log(),
    );
    const seconds = (even.atMs - startedMs()) / 1000;
    t.diagnostic(`even after ${seconds} s: ${JSON.stringify(aliveIn(even).map(({ runnable }) => runnable))}`);
    t.diagnostic(`\n${await on("n001", "mon --once")}`);
    t.diagnostic(`\n${loads()}`);
    expectSuccess(await lab("power", "n004", "off"), ["power"]);
    assert.equal(await build.exitStatus(300 * patience), "0", build.log());
    assert.equal(build.digest(), expected);
    await eventually("n004 is dead", 30, async () =>
      (await knows("n001")).members.some(({ name, state }) => name === "n004" && state === "dead")
        ? true
        : undefined,
    );
    const log = build.log().split("\n");
    t.diagnostic(log.filter((line) => /^(?:mexec|mpmake): /.test(line)).join("\n"));
    if (replayed !== undefined) await keepPictures(even);
  },
);
