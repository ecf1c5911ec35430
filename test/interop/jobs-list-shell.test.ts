import assert from "node:assert/strict";
import { copyFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { appendTo, ListDirectory, type ListReport } from "../support/jobs/task-list.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** The shell of a list, its time limit and failing nodes, on three agents. The file `health` is empty on n003. Needs root and a C compiler. */
let cluster: ClusterRack;
let healthy: string;

before(async () => {
  cluster = await createClusterRack(3, { jobLimit: 1 });
  const health = join(cluster.place, "health");
  copyFileSync("/etc/passwd", health);
  healthy = `test -s ${health}`;
  for (const id of [1, 2, 3])
    cluster.start(id, "/dev/null", id === 3 ? `mount --bind /dev/null ${health}` : undefined);
  for (const node of ["n002", "n003"])
    await until(
      `${node} runs a job`,
      async () => (await cluster.run(1, "mexec", ["-Nn", node, "true"])).exitCode === 0,
    );
});

after(() => cluster.dispose());

const listOf = (...lines: string[]): ListDirectory => new ListDirectory(cluster, lines);
const linesOf = (text: string): string[] => text.trim().replaceAll("§", "$").split(/\n */);
const exported = "greet() { echo hello $1; }; export -f greet";

/** Checks each line as the first task of a list. */
async function assertRefused(lines: string[], message: RegExp, options = ""): Promise<void> {
  const list = listOf();
  list.write("settings", "export TOOL=new\n");
  list.write("activate", "off() {\n unset A\n}\nPATH=/venv:$PATH\nhash -r\n");
  for (const line of lines) {
    list.write("list", `${line}\ntouch ran\n`);
    const { exitCode, stderr } = await list.bash(`${exported}; mexec --list list --dry-run ${options}`);
    assert.equal(exitCode, 2, line);
    assert.match(stderr, message, `${line}\n${stderr}`);
  }
}

describe("the shell of a list", timeLimit(170), () => {
  it("comes from the first line or --shell, and has the exported functions, at home and on a node", async () => {
    for (const [first, options] of [
      ["#!/bin/bash", "-n n001"],
      ["\uFEFF#! /usr/bin/env bash\r", "-n n002"],
      ["#!/usr/bin/env -S bash -eu -o pipefail", ""],
      ["#!/bin/bash -", "--env greet -n n002"],
      ["#!/bin/sh", "--shell bash -n n001"],
      ["#!/usr/bin/env -S mexec --list", "--shell 'bash -e' -n n002"],
    ]) {
      const list = listOf(first, "for i in {1..2}; do greet $i; done &>out");
      const { stderr } = await list.bash(`${exported}; mexec --list list ${options}`);
      assert.deepEqual(list.lines("out"), ["hello 1", "hello 2"], `${first}\n${stderr}`);
    }
    assert.equal((await listOf("#!/bin/bash -eo pipefail", "false | true; true").run()).exitCode, 1);
    assert.equal((await listOf("#!/usr/bin/env -S mexec --list", "true").run()).exitCode, 0);
    assert.equal((await listOf("false").run("--shell true")).exitCode, 2);
  });

  it("gets functions and variables through the head's launcher", async () => {
    const list = listOf("#!/bin/bash", 'greet "$name$directory$socket$script" >out');
    for (const name of ["mexec", "agent-socket.sh"])
      copyFileSync(join(import.meta.dirname, "../../scripts", name), join(list.path, name));
    await list.bash(`${exported}; name=a directory=b socket=c script=d ./mexec --list list`);
    assert.deepEqual(list.lines("out"), ["hello abcd"]);
    list.write("list", "#!/bin/bash\nfalse | true");
    assert.equal((await list.bash("set -o pipefail; export SHELLOPTS; ./mexec --list list")).exitCode, 1);
  });

  it("must be bash for a line that needs it", async () => {
    const lines = linesOf(`
      source ./settings; echo $TOOL
      for i in {1..3}; do echo $i; done
      touch a.{x,y}
      if [[ -e a ]]; then echo a; fi
      if [ a == a ]; then echo a; fi
      echo "$(pushd /; pwd)"
      echo \`let a=1\`
      case a in a) declare b=1;; esac; echo $b
      ((3 > 4)); echo a
      echo §{HOME/a/b} | cat
      echo "§{HOME:0:2}" | cat
      echo $((2**3)) | cat
      echo $((RANDOM % 5))
      echo --seed=$RANDOM
      echo $'a b'
      echo -e a
      a+=b; echo $a
      read -ra b <list; echo $b
      . ./activate base; echo a
      diff <(echo a) list
      greet you; true`);
    await assertRefused(lines, /line 1 contains .*, which needs bash/);
    assert.equal((await listOf("#!/bin/bash", ...lines).run("--dry-run")).exitCode, 0);
    assert.equal((await listOf("#!/bin/sh", "grep -E a{1,3} list").run("--dry-run")).exitCode, 0);
  });

  it("fails a task that misses bash in a file that it reads", async () => {
    const list = listOf(". ./settings; true", "bash -c 'greet you; true'");
    list.write("settings", "[[ -d / ]] && export TOOL=new\n");
    await list.bash(`${exported}; mexec --list list`);
    assert.equal((await list.report()).failed, 2);
  });

  it("stays bash on a node if /bin/sh is bash on the home node", async () => {
    const list = listOf("echo {1..3} >out");
    const { file, env } = cluster.command(1, "mexec");
    const script = `mkdir upper; ln -s bash upper/sh; mount -t overlay none -o lowerdir=upper:$1 $1; ${file} --list list -n n002`;
    await execa("unshare", ["--mount", "sh", "-ec", script, "sh", realpathSync("/bin")], {
      cwd: list.path,
      env,
    });
    assert.deepEqual(list.lines("out"), ["1 2 3"]);
  });

  it("does not carry settings or constructs from one line to the next", async () => {
    const settings = linesOf(`
      . ./settings
      source activate
      . "$HOME/activate"
      [ -f settings ] && . ./settings
      export TOOL=$(pwd)/new
      TOOL=$(pwd)
      A=1; B=(2 3)
      cd data || exit 1
      mkdir -p out && cd out
      work() { echo a; }
      module load gcc
      eval "$(conda shell.bash hook)"
      exec >log 2>&1
      umask 077`);
    await assertRefused(settings, /line 1 has no effect/, "--shell bash");
    await assertRefused(
      ["for i in 1 2; do", "fi", "true &&", "echo 'a", "work() {", "A=1 () {"],
      /line 1 is not a complete/,
    );
    await assertRefused(["cat >out <<END"], /line 1 starts a here-document/);
  });

  it("only warns of a file that sets up the shell for its own work", async () => {
    const list = listOf(". ./job", "true");
    list.write("job", "set -e\nexport SEED=4\nprintenv SEED >out\necho done\n");
    const { exitCode, stderr } = await list.run();
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /warning: .*line 1 has no effect on later lines/);
    assert.deepEqual(list.lines("out"), ["4"]);
  });

  it("accepts POSIX lines that resemble those", async () => {
    const list = listOf(
      ...linesOf(String.raw`
        echo source '{1..3}' "[[ {a,b}" \{a,b} '$RANDOM' "a$" {} # source a
        echo "$(echo "a &> b")" $((1 << 2)) $(($# + 3--1)) §{#HOME} §{A:-1,2} §{HOME##*/} §{RANDOM:-4}
        case source in (let|source) echo a;; time) echo b;; esac
        echo $(case a in a) echo b;; esac)
        for source in let; do echo $source; done
        source() { . "$1"; }; source ./job
        ((echo a); echo b)
        [ "==" = "==" ]
        ls [[:alpha:]]*
        HOSTNAME=a; echo $HOSTNAME
        cd / && test -d etc
        cd /; ls; cd ..
        set >variables
        >empty
        ulimit -n
        . ./job
        (result=$(ls))
        result=$(ls)`),
    );
    list.write("job", "echo a >>ran\n");
    const { exitCode, stderr } = await list.run();
    assert.equal(exitCode, 0, stderr);
  });
});

describe("--timeout", timeLimit(170), () => {
  it("ends all processes of a task, which fails even with status 0, and runs again in the next run", async () => {
    const check = async ([node, trap]: string[]): Promise<void> => {
      const list = listOf(
        `test -e quick && exit; trap '${trap}' TERM; setsid sleep 61403 & sleep 61403 & wait`,
      );
      const { exitCode, stderr } = await list.run(`--timeout 0.5s -n ${node}`);
      assert.equal(exitCode, 1);
      assert.ok(stderr.includes(`line 1: timed out on ${node}`), stderr);
      assert.partialDeepStrictEqual((await list.report()).tasks, [{ state: "failed", timedOut: true }]);
      list.write("quick");
      assert.equal((await list.run("--timeout 1h30m")).exitCode, 0);
    };
    await Promise.all(
      [
        ["n001", ""],
        ["n001", "exit 0"],
        ["n002", ""],
        ["n003", "exit 0"],
      ].map(check),
    );
    await until("the processes have ended", () => cluster.processes("sleep\u000061403").length === 0);
  });

  it("does not count the wait for a slot", async () => {
    const list = listOf(...Array<string>(3).fill("sleep 61403"));
    await list.run("--timeout 0.2 -n n002 -j3");
    assert.deepEqual(
      (await list.report()).tasks.map(({ node }) => node),
      ["n002", "n002", "n002"],
    );
  });

  it("rejects an unclear time", async () => {
    for (const time of ["0", "1:30", "5ms", "1h30", "-1", "."])
      assert.equal((await listOf("true").run(`--timeout ${time}`)).exitCode, 2, time);
  });
});

describe("a node that fails tasks", timeLimit(170), () => {
  /** On n002, the tasks wait until n003 has failed three of them. */
  const tasksOf = (count: number, end: string): ListDirectory =>
    listOf(
      ...Array.from(
        { length: count },
        (_, index) =>
          `echo ${index + 1} ${appendTo("ran")}; ${healthy} || exit 1; until [ $(wc -l <ran) -gt 3 ]; do sleep 0.1; done; ${end}`,
      ),
    );
  const repeated = (list: ListDirectory): string[] =>
    list
      .lines("ran")
      .filter((line, index, all) => all.indexOf(line) < index)
      .toSorted();
  const announced = (stderr: string): string[] =>
    [...stderr.matchAll(/line (\d+) runs again/g)].map(([, line = ""]) => line).toSorted();

  it("is left out and named, and each repeated task is announced", async () => {
    const list = tasksOf(20, "true");
    const { exitCode, stdout, stderr } = await list.run("-n n002,n003 -j2 --json");
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /n003 is left out, .*\.old\)/);
    assert.deepEqual((JSON.parse(stdout) as ListReport).leftOut, ["n003"]);
    assert.deepEqual(repeated(list), announced(stderr));
  });

  it("causes no repetition with --retry 0, and does not get its tasks again in the next run", async () => {
    const list = tasksOf(40, "true");
    assert.match((await list.run("-n n002,n003 -j2 --retry 0")).stderr, /n003 is left out/);
    assert.deepEqual(repeated(list), []);
    assert.equal((await list.run("-n n002,n003 --retry 0")).exitCode, 0);
  });

  it("stays in use if the tasks fail everywhere", async () => {
    const list = tasksOf(20, "false");
    const { stderr } = await list.run("-n n002,n003 -j2");
    assert.match(stderr, /0 of 20 tasks done, 20 failed/);
    assert.deepEqual(repeated(list), announced(stderr));
    const mixed = await listOf(
      ...Array.from({ length: 30 }, (_, index) => String(index < 10 || index > 21)),
    ).run();
    assert.match(mixed.stderr, /18 of 30 tasks done, 12 failed/);
    assert.doesNotMatch(stderr + mixed.stderr, /left out/);
  });
});
