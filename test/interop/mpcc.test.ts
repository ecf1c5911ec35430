import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, beforeEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { unpackCondaPackage } from "../support/general/conda-forge.ts";
import { longTest } from "../support/general/long-test.ts";
import { digestsBelow } from "../support/jobs/small-project.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import {
  takeCompilations,
  type ToolProject,
  toolProjects,
  writeToolProject,
} from "../support/jobs/tool-projects.ts";

/**
 * Runs real build tools with `mpmake --run` on n001, which has one CPU, and on n002. Both are full agents, and each has its own files in
 * the directory `local`. Needs root, cgroup v2, cmake, ninja, meson and cargo.
 */
const user = { uid: 64_003, gid: 64_003 };
const limit = timeLimit(600);
let nodes: ClusterRack;
let work: string;
let local: string;

async function startNode(): Promise<void> {
  nodes.start(2, undefined, `mount --bind ${nodes.place}/node ${local}`);
  for (const id of [1, 2]) await nodes.knows(id, "1:alive 2:alive");
}

before(async () => {
  nodes = await createClusterRack(2);
  [work, local] = [join(nodes.shared, "work"), join(nodes.place, "local")];
  for (const name of ["local", "node"]) {
    mkdirSync(join(nodes.place, name, "tmp"), { recursive: true });
    chmodSync(join(nodes.place, name, "tmp"), 0o1777);
    writeFileSync(join(nodes.place, name, "site.h"), `int ${name}_site;\n`);
  }
  nodes.start(1);
  await startNode();
});

after(async () => await nodes.dispose());

beforeEach(() => rmSync(work, { recursive: true, force: true }));

async function lay(files: ToolProject["files"]): Promise<void> {
  writeToolProject(work, { files });
  await execa("chown", ["-R", `${user.uid}:${user.gid}`, work]);
}

/** Runs a script of bash as a user on n001. */
function bash(script: string) {
  const network = `--net=/run/netns/${nodes.rack.client("n001").namespace}`;
  const login = [network, `--setuid=${user.uid}`, `--setgid=${user.gid}`, "taskset", "-c", "0"];
  const env = {
    ...nodes.command(1, "mpmake").env,
    PATH: `${nodes.place}:/usr/bin:/bin`,
    HOME: work,
    TMPDIR: join(local, "tmp"),
    // The agents take the load of this machine for their own, and may offer no slots.
    MPMAKE_SLOTS: "3",
    MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
  };
  const options = { env, extendEnv: false, reject: false, cwd: work, stdin: "ignore", all: true } as const;
  return execa("nsenter", [...login, "bash", "--norc", "-c", script], { ...options, ...limit });
}

/** Returns the output of a script that has to succeed. */
async function output(script: string): Promise<string> {
  const { exitCode, all } = await bash(script);
  assert.equal(exitCode, 0, `${script}\n${all}`);
  return all;
}

const read = (name: string): string => readFileSync(join(work, name), "utf8");

/** Returns a Ninja file with one step for each target. */
const ninjaFile = (steps: Readonly<Record<string, string>>): string =>
  `rule step\n  command = $script\n${Object.entries(steps)
    .map(([target, script]) => `build ${target}: step\n  script = ${script.replaceAll("$", "$$$$")}\n`)
    .join("")}`;

async function assertBuilds(project: ToolProject, variables = project.variables): Promise<void> {
  await lay(project.files);
  await output(`${variables} ${project.configure}`);
  const build = (options = ""): Promise<string> =>
    output(`${variables} mpmake --summary ${options} --run ${project.build}`);
  const log = await build();
  assert.deepEqual(takeCompilations(work), { sources: project.sources, machines: 2 }, log);
  assert.doesNotMatch(log, /warning|failed on a node|cannot be repeated(?!.*CMakeFiles\/Progress)/);
  assert.equal(await output(project.program), "42");
  await build();
  assert.deepEqual(takeCompilations(work).sources, []);
  await output(project.edit);
  // The node now has to replace the results of the first build.
  const again = await build("--force-remote");
  assert.deepEqual(takeCompilations(work), { sources: project.affected, machines: 1 }, again);
  assert.doesNotMatch(again, /here: (?!does not start with mpcc|too short|.*CMakeFiles\/Progress)/);
  assert.equal(await output(project.program), "44");
}

test("CMake and Ninja compile on both machines, and rebuild only what an edit affects", limit, async () => {
  await assertBuilds(toolProjects.cmake);
  const spread = digestsBelow(join(work, "build/CMakeFiles/parts.dir"));
  await output("cmake --build build --clean-first");
  assert.equal(takeCompilations(work).machines, 1);
  assert.deepEqual(digestsBelow(join(work, "build/CMakeFiles/parts.dir")), spread);
});

longTest("cargo does the same", limit, () => assertBuilds(toolProjects.cargo));

longTest("Meson does the same", limit, () => assertBuilds(toolProjects.meson));

longTest("CMake and make do the same", limit, () => assertBuilds(toolProjects.cmakeWithMake));

if (process.arch === "x64") {
  longTest("Ninja 1.13, which looks for a jobserver, does the same", limit, async () => {
    const directory = join(nodes.place, "conda");
    const sha256 = "2b5f2e865122f9fc0637f520a7cb22e16b9727b2db6761ee16cb5e6404412c81";
    await unpackCondaPackage({ path: "linux-64/ninja-1.13.2-h171cf75_1.conda", sha256 }, directory);
    await assertBuilds(
      { ...toolProjects.cmake, build: "ninja -C build" },
      `${toolProjects.cmake.variables} PATH=${directory}/bin:$PATH`,
    );
    assert.ok(read("build/CMakeCache.txt").includes(directory));
  });
}

/** Fails if another step holds the directory `busy`. */
const alone = "mkdir busy && sleep 0.2 && rmdir busy";

test("Ninja's steps without mpcc run at home, one for each CPU", limit, async () => {
  await lay({ "build.ninja": ninjaFile({ a: alone, b: alone, c: alone, d: alone }) });
  const log = await output("MPMAKE_SLOTS=20 mpmake --summary --run ninja");
  assert.match(log, /^mpmake: 4 recipes here, 0 on other nodes.*\n.* 4 here: does not start with mpcc/m);
  assert.doesNotMatch(log, /warning/);
});

longTest(
  "cargo's build scripts run at home, one for each CPU, and get only local tokens",
  limit,
  async () => {
    const names = ["a", "b", "c"];
    const script = `cd ${work} && ${alone} && [[ $CARGO_MAKEFLAGS =~ auth=([0-9]+) && -p /dev/fd/$\{BASH_REMATCH[1]} ]] && ! read -t 0.1 -n 1 -u $\{BASH_REMATCH[1]}`;
    const crates = names.flatMap((name) => [
      [`${name}/Cargo.toml`, `[package]\nname = "${name}"\nversion = "1.0.0"\nbuild = "../build.rs"\n`],
      [`${name}/src/lib.rs`, ""],
    ]);
    await lay({
      ...Object.fromEntries(crates),
      "Cargo.toml": `[workspace]\nmembers = ${JSON.stringify(names)}\n`,
      "build.rs": `fn main() { assert!(std::process::Command::new("bash").args(&["-c", ${JSON.stringify(script)}]).status().unwrap().success()); }`,
    });
    const log = await output(
      "RUSTC_WRAPPER=mpcc MPMAKE_SLOTS=20 mpmake --summary --run cargo build --offline",
    );
    assert.match(log, / 3 here: does not start with mpcc/);
    assert.match(log, / 6 here: uses rustc's incremental cache/);
  },
);

test(
  "Ninja gets a job for each slot, unless the user or the limit on files allows fewer",
  limit,
  async () => {
    await lay({ "build.ninja": ninjaFile({ a: "tr '\\0' ' ' </proc/$PPID/cmdline >words" }) });
    const wordsOf = async (script: string): Promise<string> => {
      await output(`export MPMAKE_SLOTS=90; ${script}`);
      return read("words").trim();
    };
    assert.equal(await wordsOf("mpmake --run ninja a"), "ninja -j91 a");
    assert.equal(await wordsOf("mpmake -j 3 --run -- sh -c ninja"), "ninja -j3");
    assert.equal(await wordsOf("mpmake --run ninja -j 2"), "ninja -j 2");
    assert.equal(await wordsOf("ulimit -n 64; mpmake --run ninja"), "ninja -j32");
    assert.equal(await wordsOf("mpmake --eval 'all: ; +ninja' all"), "ninja");
    const cores = (await nodes.view(1)).find(({ id }) => id === 2)?.cores ?? 0;
    assert.equal(await wordsOf("unset MPMAKE_SLOTS; mpmake --run ninja"), `ninja -j${1 + 2 * cores}`);
    const withoutAgent = "unset MPMAKE_SLOTS; PROVISION_AGENT_SOCKET=/nonexistent mpmake";
    assert.equal(await wordsOf(`${withoutAgent} --run ninja`), "ninja");
    assert.equal(await wordsOf(`${withoutAgent} -j1 --run ninja`), "ninja -j1");
  },
);

test("a step that starts Ninja or hides mpcc in a script gives up its slot", limit, async () => {
  await lay({
    "build.ninja": ninjaFile({ a: "ninja -f inner.ninja" }),
    "inner.ninja": ninjaFile({ b: "bin/compile" }),
    "bin/compile": "#!/bin/sh\nmpcc cc -c a.c -o b\n",
    "a.c": "int a;\n",
  });
  assert.match(await output("mpmake --summary --force-remote --run ninja"), /0 recipes here, 1 on other/);
});

test("a nested build is not blocked by a step that waits for its lock", limit, async () => {
  await lay({
    "build.ninja": ninjaFile({ a: "flock lock ninja -f inner.ninja", b: "flock lock ninja -f inner.ninja" }),
    "inner.ninja": `${ninjaFile({ c: alone, d: alone })}build e: step || c d\n  script = ${alone}\n`,
  });
  assert.match(await output("timeout 120 mpmake --summary --run ninja"), / 6 here: does not start with mpcc/);
});

test("a make in a step is serial unless it has -j, and a cargo gets tokens", limit, async () => {
  await lay({
    "build.ninja": ninjaFile({ out: "make && make -j 2 flags && echo $CARGO_MAKEFLAGS" }),
    Makefile:
      "all: a b\na: ; @sleep 0.3; echo made >a\nb: ; @cat a\nflags: ; @echo $(filter -j%,$(MAKEFLAGS))\n",
  });
  assert.match(await output("mpmake --run ninja"), /\nmade\n-j2\n-j --jobserver-auth=\d+,\d+$/);
});

test("the commands of a pipeline do not wait for each other's slot", limit, async () => {
  await lay({ "build.ninja": ninjaFile({ a: "mpcc seq 100000 | mpcc tac | mpcc wc -l >a" }) });
  await output("MPMAKE_HOME='*' timeout 120 mpmake -j 2 --run ninja");
  assert.equal(read("a"), "100000\n");
  const inherited = "yes | mpmake --summary --force-remote --run mpcc true";
  assert.match(await output(inherited), /0 recipes here, 1 on other/);
});

test("cargo gets the cluster's tokens from a script that closes descriptors", limit, async () => {
  await lay({
    "bin/count": `#!/bin/bash
[[ $MAKEFLAGS =~ auth=([0-9]+) ]]
read -t 60 -N 3 -u "$\{BASH_REMATCH[1]}" tokens && echo "$tokens"
`,
    "start.py": `import subprocess\nsubprocess.run(["cargo", "bin/count"], executable="/bin/bash")\n`,
  });
  assert.equal(await output("mpmake --run python3 start.py"), "+++");
});

test("a build tool that outlives mpmake starts no more steps", limit, async () => {
  const step = "bin/step";
  await lay({
    "build.ninja": ninjaFile({ a: step, b: step, c: step, d: `mpcc ${step}`, e: step, f: step }),
    "bin/step": "#!/bin/sh\necho started >>log\nuntil [ -e go ]; do sleep 0.1; done\n",
  });
  const log = await output(`
    MPMAKE_HOME='*' mpmake --run sh -c '(ninja -k 0; echo $? >status); true' &
    # mpmake has one socket that listens, and one for each of the three waiting steps.
    until [ -e log ] && [ "$(grep -c "provision-mpmake-$!-" /proc/net/unix)" = 4 ]; do sleep 0.1; done
    kill -KILL $!; wait; touch go
    until [ -s status ]; do sleep 0.1; done`);
  assert.deepEqual([read("log"), read("status")], ["started\n", "1\n"], log);
  assert.equal(log.match(/^mpmake: this step was not started, because mpmake has exited$/gm)?.length, 5, log);
});

test("-march=native is found in nested response files", limit, async () => {
  await lay({
    "a.c": "int a;\n",
    outer: '-O2 "@in ner"\n',
    "in ner": "-march=native\n",
    loop: "@loop @loop",
  });
  const launch = "mpmake --summary --force-remote --run mpcc";
  assert.match(
    await output(`${launch} cc @outer -c a.c -o a.o`),
    /1 here: depends on this machine's processor/,
  );
  assert.match(await output(`${launch} true @loop`), /1 recipes here/);
});

test("mpcc follows the rules for recipes", limit, async () => {
  await lay({ "a.c": "#include <site.h>\n", "b.c": "int b;\n", "bad.c": "int bad = ;\n" });
  const launch = "mpmake --summary --force-remote --run mpcc";
  assert.match(
    await output(`${launch} cc -I${local} -c a.c -o a.o`),
    /1 here: uses a file that differs on a node \(first: a\.o on n002: .*site\.h\)/,
  );
  assert.match(read("a.o"), /local_site/);
  assert.match(await output(`MPMAKE_HOME='b.*' ${launch} cc -c b.c -o b.o`), /1 here: listed in MPMAKE_HOME/);
  assert.match(await output(`${launch} mpcc cc -c b.c -o b.o`), /0 recipes here, 1 on other/);
  assert.match(await output(`${launch} cc -c b.c -o /dev/null`), /0 recipes here, 1 on other/);
  assert.match(await output(`echo 'int c;' | ${launch} cc -E -`), /^int c;$/m);
  assert.doesNotMatch(await output(`${launch} printenv`), /MPMAKE_BUILD|LD_PRELOAD/);
  const failed = await bash(`${launch} cc -c bad.c -o bad.o`);
  assert.equal(failed.exitCode, 1);
  assert.equal(failed.all.match(/error: expected expression/g)?.length, 1, failed.all);
});

test("mpmake warns if the build never uses mpcc", limit, async () => {
  await lay({ "build.ninja": ninjaFile({ "b.o": "cc -c b.c -o b.o" }), "b.c": "int b;\n" });
  assert.match(await output("mpmake --run ninja"), /warning: the compiler ran only on this machine/);
});

test(
  "mpcc and the head's script for it only run their command, unless they are in a build",
  limit,
  async () => {
    await lay({ stale: "text" });
    const script = join(import.meta.dirname, "../../scripts/mpcc");
    for (const file of [nodes.command(1, "mpcc").file, script]) {
      const run = (words: readonly string[], env = {}) =>
        execa(file, words, { env: { ...nodes.command(1, "mpcc").env, ...env }, input: "in", reject: false });
      const { stdout, exitCode } = await run(["sh", "-c", 'cat; echo " $PPID $1"; exit 7', "sh", "a  *"]);
      assert.deepEqual([stdout, exitCode], [`in ${process.pid} a  *`, 7]);
      assert.equal((await run(["printenv", "A-B"], { "A-B": "kept" })).stdout, "kept");
      assert.equal((await run(["cat"], { MPMAKE_BUILD: `${work}/stale:0` })).stdout, "in");
      assert.equal((await run(["/nonexistent"])).exitCode, 127);
      assert.equal((await run([])).exitCode, 2);
      assert.match((await run(["--help"])).stdout, /^Usage: mpcc/);
      const { file: mpmake, env } = nodes.command(1, "mpmake");
      const build = await execa(mpmake, ["--summary", "--run", file, "true"], { env });
      assert.match(build.stderr, /^mpmake: 1 recipes here/m);
    }
  },
);

test("--run passes on arguments and the exit status, and refuses make's options", limit, async () => {
  await lay({});
  assert.equal(await output("mpmake --run printf %s, --summary -j2 -h ''"), "--summary,-j2,-h,,");
  assert.equal(await output("mpmake --run mpmake --run echo nested"), "nested");
  for (const [words, status, message] of [
    ["--run sh -c 'exit 9'", 9, /^$/],
    ["--run missing", 127, /cannot start missing/],
    ["--run", 2, /--run requires a command/],
    ["--run -j2 ninja", 2, /--run requires a command/],
    ["-C build --run ninja", 2, /-C cannot be used with --run/],
  ] as const) {
    const { exitCode, stderr } = await bash(`mpmake ${words}`);
    assert.equal(exitCode, status, words);
    assert.match(stderr, message);
  }
});

/** Starts a build whose only step hangs on n002, and waits until it does. */
async function hangOnNode() {
  await lay({
    "build.ninja": ninjaFile({ out: "mpcc bin/hang -o out 2>errors" }),
    "bin/hang": `#!/bin/sh\n[ ! -e ${local}/hangs ] || { echo partial >out; touch begun; exec sleep 86322; }\necho whole >out\n`,
  });
  writeFileSync(join(nodes.place, "node/hangs"), "");
  const running = bash(`MPMAKE_IGNORE='${local}/* */begun' exec mpmake --force-remote --run ninja`);
  while (!existsSync(join(work, "begun"))) {
    const ended = await Promise.race([running, sleep(20)]);
    assert.equal(ended, undefined, `the step did not reach n002: ${ended?.all}`);
  }
  return { running };
}

test("an interrupt ends the steps on the nodes", limit, async () => {
  const { running } = await hangOnNode();
  running.kill("SIGINT");
  assert.match((await running).all, /interrupted by user/);
  while (nodes.processes("sleep\u000086322").length > 0) await sleep(20);
  assert.equal(existsSync(join(work, "out")), false);
});

longTest("the step of a lost node runs again", limit, async () => {
  const { running } = await hangOnNode();
  await nodes.end(2);
  const { exitCode, all } = await running;
  await startNode();
  assert.equal(exitCode, 0, all);
  assert.match(all, /retrying out because/);
  assert.equal(read("out"), "whole\n");
  // cargo stores a compiler's error output, and prints it again in every later build.
  assert.equal(read("errors"), "");
});
