import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { sourceOf } from "../bench/sources.ts";
import { cacheDirectory } from "../bench/workplace.ts";
import { bootLab, checkout, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { layCompiler } from "../support/compiler-tree.ts";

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
const { lab, on, paths } = bootLab(`one-computer-${process.pid}`);
const files = 24;
const functions = 40;
const tree = join(paths.shared, "tree");
const started = join(paths.shared, "started");
const ended = join(tree, "status");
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
    expectSuccess(await lab("up", ...rack, "--timeout", `${300 * patience}`), ["lab up"]);
    layCompiler(join(paths.shared, "tools"), "/shared/tools");
    if (replayed === undefined) layTree();
    else await layLua();
    layMakefile();
    await execa("chmod", ["-R", "a+rwX", tree]);
    writeFileSync(join(paths.shared, "as-builder.cjs"), asBuilder);
  },
  { timeout: 400_000 * patience },
);

/** The image has no other program that gives up root's rights. Says when it began, by the node's clock, as the recording is. */
const asBuilder = `require("node:fs").writeFileSync("/shared/started", String(Date.now()));
process.setgroups([]);
process.setgid(2001);
process.setuid(2001);
process.execve("/bin/sh", ["sh", "-c", process.argv[2]], process.env);
`;

after(async () => void (await lab("down")));

/** A program of many files, each of which takes a compiler some seconds on an emulated machine. */
function layTree(): void {
  mkdirSync(tree);
  const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
  for (const file of range(files)) {
    const body = range(functions).map((each) =>
      [
        `static unsigned g${each}(unsigned a, unsigned b) {`,
        "  for (unsigned i = 0; i < b; i++) {",
        `    a = a * ${2 * each + 3}u + (b ^ (i << ${each % 7}));`,
        `    switch (a % 5) { case 0: a ^= ${file}u; break; case 1: a += i; break; case 3: a -= b; break; default: a = a >> 1 | a << 31; }`,
        "  }",
        "  return a;",
        "}",
      ].join("\n"),
    );
    const sum = range(functions)
      .map((each) => `g${each}(a, ${each}u)`)
      .join(" ^ ");
    writeFileSync(
      join(tree, `f${file}.c`),
      `${body.join("\n")}\nunsigned f${file}(unsigned a) { return ${sum}; }\n`,
    );
  }
  const declared = range(files).map((file) => `unsigned f${file}(unsigned);\n`);
  const calls = range(files).map((file) => `a = f${file}(a);`);
  writeFileSync(
    join(tree, "main.c"),
    `#include <stdio.h>\n${declared.join("")}int main(void) { unsigned a = 1; ${calls.join(" ")} printf("%u\\n", a); return 0; }\n`,
  );
}

/** The interpreter alone: luac.c has a `main` of its own. */
async function layLua(): Promise<void> {
  const source = await sourceOf(cacheDirectory(process.env), "lua5.4", () => undefined);
  cpSync(join(source, "src"), tree, { recursive: true, filter: (path) => !path.endsWith("luac.c") });
}

function layMakefile(): void {
  const objects = globSync("*.c", { cwd: tree })
    .toSorted()
    .map((name) => name.replace(/c$/, "o"))
    .join(" ");
  writeFileSync(
    join(tree, "Makefile"),
    `prog: ${objects}\n\t$(CC) -o $@ ${objects} -lm\n%.o: %.c\n\t$(CC) -O2 -c -o $@ $<\n`,
  );
}

/** The same program of the same compiler, on this machine alone. */
async function builtHere(): Promise<string> {
  const local = `${tree}.here`;
  await execa("cp", ["-r", tree, local]);
  await execa("make", ["-j2", "-C", local, `CC=${join(paths.shared, "tools/bin/cc-here")}`]);
  return digestOf(join(local, "prog"));
}

const digestOf = (file: string): string => createHash("sha256").update(readFileSync(file)).digest("hex");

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
  const pictures = [`ONE_COMPUTER=${replayed} node --test test/boot/one-computer.test.ts\n`];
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
  "a build that one node starts is everybody's within ten seconds, and comes to its end when a node's power is cut",
  { timeout: 600_000 * patience },
  async (t) => {
    const expected = await builtHere();
    for (const name of names) {
      await eventually(`${name} hears of all`, 60, async () =>
        aliveIn(await knows(name)).length === names.length ? true : undefined,
      );
    }
    await on("n001", "(mon --json >/shared/load.jsonl 2>/tmp/mon.err &) ; sleep 3");
    const make = "PATH=/shared/tools/bin:$PATH mpmake -C /shared/tree CC=/shared/tools/bin/cc";
    await on(
      "n001",
      `cd /shared && (node /shared/as-builder.cjs '${make} >/shared/tree/log 2>&1; echo $? >/shared/tree/status' >/dev/null 2>&1 &)`,
    );
    const even = await eventually(
      "the load is even",
      90,
      async () => {
        const samples = existsSync(started) ? recording() : [];
        return samples.find((seen) => seen.atMs > startedMs() && imbalance(seen) <= 1.5);
      },
      async () => readFileSync(join(tree, "log"), "utf8"),
    );
    const seconds = (even.atMs - startedMs()) / 1000;
    t.diagnostic(`even after ${seconds} s: ${JSON.stringify(aliveIn(even).map(({ runnable }) => runnable))}`);
    t.diagnostic(`\n${await on("n001", "mon --once")}`);
    t.diagnostic(`\n${loads()}`);
    expectSuccess(await lab("power", "n004", "off"), ["power"]);
    const status = await eventually(
      "the build ends",
      300 * patience,
      async () => {
        // Not by SSH, whose handshakes would take half of the home's processor.
        const told = existsSync(ended) ? readFileSync(ended, "utf8").trim() : "";
        return told === "" ? undefined : told;
      },
      async () => readFileSync(join(tree, "log"), "utf8"),
    );
    assert.equal(status, "0", readFileSync(join(tree, "log"), "utf8"));
    assert.equal(digestOf(join(tree, "prog")), expected);
    await eventually("n004 is dead", 30, async () =>
      (await knows("n001")).members.some(({ name, state }) => name === "n004" && state === "dead")
        ? true
        : undefined,
    );
    const log = readFileSync(join(tree, "log"), "utf8").split("\n");
    t.diagnostic(log.filter((line) => /^(?:mexec|mpmake): /.test(line)).join("\n"));
    if (replayed !== undefined) await keepPictures(even);
    assert.ok(seconds <= 10, `${seconds} s\n${loads()}`);
  },
);
