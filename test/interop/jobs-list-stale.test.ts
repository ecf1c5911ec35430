import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { until } from "../support/general/until.ts";
import { ListDirectory, type ListReport } from "../support/jobs/task-list.ts";

/** How `mexec --list` notices that its finished tasks are stale. No agent runs. Needs root and a C compiler. */
let cluster: ClusterRack;

before(async () => {
  cluster = await createClusterRack(1);
});

after(() => cluster.dispose());

const listOf = (...lines: string[]): ListDirectory =>
  new ListDirectory(cluster, lines, { PROVISION_AGENT_SOCKET: "/nonexistent" });

const program = (name: string, text = ":"): string =>
  `printf '#!/bin/sh\\n%s\\n' '${text}' >${name}; chmod +x ${name}`;

async function succeed(list: ListDirectory, script: string): Promise<void> {
  const { exitCode, stderr } = await list.bash(script);
  assert.equal(exitCode, 0, `${script}\n${stderr}`);
}

/** Runs a script that ends with a call of mexec, and returns the changes for which that is refused. */
async function changes(list: ListDirectory, script: string): Promise<string[]> {
  const { exitCode, stdout, stderr } = await list.bash(`${script} --json`);
  const { changed = [] } = JSON.parse(stdout) as ListReport;
  assert.equal(exitCode, changed.length > 0 ? 255 : 0, stderr);
  return changed;
}

test("a corrected program refuses the list, and both ways on work", async () => {
  const list = listOf("./simulate 1 >result-1", "./simulate 2 >result-2");
  const results = (): string => [...list.lines("result-1"), ...list.lines("result-2")].join();
  const first = await list.bash(`${program("simulate", "echo old; [ $1 = 1 ]")}; mexec --list list`);
  assert.match(first.stderr, /if you change a program or an option first, add --fresh .*--keep-finished/);
  await succeed(list, program("simulate", "echo new"));
  const refused = await list.run();
  assert.equal(refused.exitCode, 255);
  assert.match(
    refused.stderr,
    /\.\/simulate has changed.*\n.*no task was started.*\ntry: --fresh .*--keep-finished/,
  );
  const dry = await list.run("--dry-run");
  assert.deepEqual([dry.exitCode, dry.stdout], [0, "./simulate 2 >result-2"]);
  assert.match(dry.stderr, /\.\/simulate has changed.*\n.*would be refused/);
  await succeed(list, "mexec --list list --keep-finished --dry-run");
  assert.deepEqual((await list.report()).changed, ["./simulate"]);
  assert.equal(results(), "old,old");
  assert.equal((await list.run("--keep-finished --fresh")).exitCode, 2);
  await succeed(list, "mexec --list list --keep-finished && mexec --list list");
  assert.equal(results(), "old,new");
  assert.deepEqual(await changes(list, `${program("simulate", "echo last")}; mexec --list list`), [
    "./simulate",
  ]);
  await succeed(list, "mexec --list list --fresh && mexec --list list");
  assert.equal(results(), "last,last");
});

test("other options refuse the list, and other spellings of the same do not", async () => {
  const list = listOf('echo "$SIZE $MODE $HOME $TMPDIR" >result');
  const run = "TOKEN=hunter2 mexec --list list";
  await succeed(list, `mkdir other; ${run} --env SIZE=10 --env TOKEN --shell bash`);
  assert.doesNotMatch(list.lines("list.mexec/journal").join(), /hunter2/);
  const same = "--env TOKEN --env SIZE=10 --shell bash";
  const own = process.arch === "x64" ? "x86_64" : "aarch64";
  for (const [script, expected] of [
    [`${run} --env SIZE=20 --env TOKEN --shell bash`, ["--env SIZE"]],
    [`${run} --env TOKEN --env NEW=1 --shell bash`, ["--env NEW", "--env SIZE"]],
    [`TOKEN=other mexec --list list ${same}`, ["--env TOKEN"]],
    [`${run} ${same} --shell 'bash -e'`, ["--shell"]],
    [`${run} ${same} --architecture any`, ["--architecture"]],
    [`${run} ${same} --chdir other`, ["--chdir"]],
    [`HOME=/other ${run} ${same} --shell '/usr/bin/env bash' -C . --architecture ${own} -j1 --memory 1M`, []],
    [`${run} ${same} --chdir other --keep-finished; ${run} ${same} --chdir other`, []],
  ] as const)
    assert.deepEqual(await changes(list, script.replace("finished;", "finished >&2;")), expected, script);
  assert.deepEqual(await changes(list, "MODE=a mexec --list list --fresh; MODE=b mexec --list list"), [
    "$MODE",
  ]);
});

test("every way to name a program counts, but only by its content", async () => {
  const lines = {
    "./direct": "true | ./direct",
    "in-path": "in-path",
    "./launched": "env A=1 timeout 5 nice ./launched",
    "./for-shell": "bash -o pipefail for-shell",
    "./sourced": ". ./sourced; true",
    "./for-perl": "perl -w for-perl data",
    "./inner": "sh -c 'echo $(./inner)'",
    "./called": "./caller",
    "./above": "mkdir -p run && cd run && ../above",
    "./argument": "./caller ./argument ./data",
  };
  const list = listOf(...Object.values(lines));
  const files = Object.keys(lines).map((name) => (name.startsWith("./") ? name : `bin/${name}`));
  const run = "PATH=$PWD/bin:$PATH mexec --list list";
  const create = files.map((name) => (name === "./for-perl" ? `echo >${name}` : program(name))).join("; ");
  await succeed(
    list,
    `mkdir bin; ${create}; ${program("caller", "./called")}; echo >data; chmod +x data; ${run}`,
  );
  const same = "for f in direct bin/in-path; do cp $f new; mv new $f; done; touch called; echo more >>data";
  assert.deepEqual(await changes(list, `${same}; ${run}`), []);
  assert.deepEqual(await changes(list, `mkdir moved; cp -a [a-ln-z]* moved; cd moved; ${run}`), []);
  const edit = `for f in ${files.join(" ")}; do echo '#' >>$f; done`;
  assert.deepEqual(await changes(list, `${edit}; ${run}`), Object.keys(lines));
});

test("a program does not count if the tasks build it, or if no finished task has run it", async () => {
  const list = listOf(
    "cp /bin/true copied && ./copied",
    "echo : >written; sh written",
    "make -s && ./made",
    "./generate && sh generated",
    "./failing",
  );
  list.write("Makefile", ".PHONY: made\nmade:\n\tcp /bin/true made\n");
  const before = `cp /bin/false copied; cp /bin/false made; echo false >written; ${program("failing", "false")}`;
  const generate = program("generate", 'perl -e "open F, q(>generated); print F q(:)"');
  assert.equal((await list.bash(`${before}; ${generate}; mexec --list list`)).exitCode, 1);
  assert.deepEqual(await changes(list, `${program("failing")}; mexec --list list`), []);
  assert.deepEqual(await changes(list, "echo true >generated; mexec --list list"), []);
});

test("a task that returns to the list is compared with what it ran", async () => {
  const list = listOf("./simulate 1");
  await succeed(list, `${program("simulate")}; mexec --list list`);
  list.write("list", "./simulate 2");
  assert.deepEqual(await changes(list, `${program("simulate", "true")}; mexec --list list`), []);
  list.write("list", "./simulate 1\n./simulate 2");
  assert.deepEqual(await changes(list, "mexec --list list"), ["./simulate"]);
});

test("a journal without settings resumes, and notices later changes", async () => {
  const list = listOf("./simulate >>ran", "test -e repaired");
  await list.bash(`${program("simulate", "echo a")}; mexec --list list; sed -i /^=/d list.mexec/journal`);
  assert.deepEqual(await changes(list, "touch repaired; echo >>simulate; mexec --list list -e A=1"), []);
  assert.deepEqual(list.lines("ran"), ["a"]);
  assert.deepEqual(await changes(list, "echo >>simulate; mexec --list list -e A=1"), ["./simulate"]);
});

test("a variable counts if a script takes it from the environment", async () => {
  const list = listOf("#!/bin/bash", "FIXED=1 SIZE=1 ./run", "env FIXED=2 ./run", "work");
  list.write("inner", "echo $((STEPS * 2)) ${#NAME} ${DATA_PATH%/} $TEMP");
  const script = "OWN=1; echo $OWN $FIXED ${SIZE:-3} $USER $LD_LIBRARY_PATH; sh inner";
  const run = "work() { echo $MODE; }; export -f work; mexec --list list";
  await succeed(list, `${program("run", script)}; ${run}`);
  const unrelated = "OWN=2 FIXED=3 OTHER=1 USER=b LD_LIBRARY_PATH=/none TEMP=/var/tmp";
  assert.deepEqual(await changes(list, `export ${unrelated}; ${run}`), []);
  const names = ["DATA_PATH", "MODE", "NAME", "SIZE", "STEPS", "TEMP"];
  const changed = await changes(list, `export ${names.map((name) => `${name}=2`).join(" ")}; ${run}`);
  assert.deepEqual(
    changed.toSorted(),
    names.map((name) => `$${name}`),
  );
});

test("a file that a line reads by redirection counts by its content, and a huge one by its time", async () => {
  const list = listOf("cat <step.ini", "head -c1 <huge", "cat </proc/uptime </dev/null", "grep b <failing");
  await list.bash("echo a >step.ini; echo a >failing; truncate -s 1G huge; mexec --list list");
  const same = "cp step.ini new; mv new step.ini; chmod 600 huge; echo b >failing";
  assert.deepEqual(await changes(list, `${same}; mexec --list list`), []);
  const edit = "echo b >new; touch -r step.ini new; mv new step.ini; touch -d 2020-01-01 huge";
  assert.deepEqual(await changes(list, `${edit}; mexec --list list`), ["./step.ini", "./huge"]);
});

test("files that the tasks write do not count, also if they exist from an earlier run", async () => {
  const list = listOf(
    "date +%N >direct; cat <direct",
    "./write early",
    "cat <early",
    "./write own && cat <own",
    "cat <later && ./write later",
    "./write each && cat <each # 1",
    "./write each && cat <each # 2",
  );
  await succeed(list, `${program("write", 'echo "# $(date +%N)" >$1')}; touch later`);
  for (const options of ["-j1", "", "-j1 --fresh", ""])
    assert.deepEqual(await changes(list, `mexec --list list ${options}`), [], options);
  list.write("Makefile", ".PHONY: built\nbuilt:\n\t./write $@\n");
  list.write("list", "./write own && sh own\nmake -s && sh built\nmake -s && sh built");
  assert.deepEqual(await changes(list, "touch built; mexec --list list --fresh -j3"), []);
});

/** Runs a list whose tasks call `sh gate`, and a script as soon as this many of them wait there. */
async function changeDuringRun(list: ListDirectory, options: string, waiting: number, script: string) {
  list.write("gate", "echo a >>waiting; until [ -e open ]; do sleep 0.05; done");
  const running = list.run(`${options} --json`);
  await until("the tasks wait", () => list.lines("waiting").length === waiting);
  await succeed(list, `${script}; touch open`);
  const { exitCode, stdout, stderr } = await running;
  const { done, changed } = JSON.parse(stdout) as ListReport;
  return { exitCode, done, changed, stderr };
}

test("a program that changes during the run stops the list, whose results stay stale", async () => {
  const list = listOf(...[1, 2, 3, 4].map((number) => `./run ${number}`));
  await succeed(list, `${program("run", "sh gate; ./simulate")}; ${program("simulate")}; cp simulate old`);
  const stopped = await changeDuringRun(list, "-j2", 2, program("simulate", "true"));
  assert.partialDeepStrictEqual(stopped, { exitCode: 255, done: 2, changed: ["./simulate"] });
  assert.match(stopped.stderr, /stopping: \.\/simulate has changed[^]*try: --fresh/);
  assert.deepEqual(await changes(list, "cp old simulate; mexec --list list"), ["./simulate"]);
  await succeed(list, "mexec --list list --keep-finished && mexec --list list");
});

test("a change during the run is noticed wherever results could be mixed, and only there", async () => {
  const edit = "echo : >>file";
  for (const [lines, options, waiting, script, done, exitCode] of [
    [["sh gate <file", "sh gate <file", "cat <file"], "-j2", 2, edit, 2, 255],
    [["sh file", "sh gate", "sh file"], "-j1", 1, edit, 2, 255],
    [["sh file", "sh gate; sh file"], "-j1", 1, edit, 2, 255],
    [["sh gate; cat <file", "sh gate; cat <file", "cat <file"], "-j1", 1, edit, 2, 255],
    [["sh gate", "sh file"], "-j1", 1, edit, 2, 0],
    [["sh file", "sh gate"], "-j1", 1, edit, 2, 0],
    [["sh gate <file", "sh gate; sh file", "sh file"], "-j2", 2, "cp file new; mv new file", 3, 0],
  ] as const) {
    const list = listOf(...lines);
    await succeed(list, "echo : >file");
    const result = await changeDuringRun(list, options, waiting, script);
    assert.partialDeepStrictEqual(result, { exitCode, done }, `${lines.join("\n")}\n${result.stderr}`);
    const isStale = exitCode === 255 || lines[0] === "sh file";
    assert.deepEqual(await changes(list, "mexec --list list"), isStale ? ["./file"] : [], lines.join("\n"));
  }
});

test("a script that runs in each line's directory depends on the programs there", async () => {
  const list = listOf("cd a && ../run", "cd b && ../run");
  const own = `for name in a b; do mkdir $name; ${program("$name/simulate")}; touch $name/generated; done`;
  const run = program("run", "../write generated; sh generated; ./simulate");
  await succeed(list, `${own}; ${run}; ${program("write", "echo : >$1")}; mexec --list list -j2`);
  const restore = "truncate -s0 */generated";
  assert.deepEqual(await changes(list, `${restore}; echo >>b/simulate; mexec --list list`), ["./b/simulate"]);
});
