import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { frame } from "../../agent/cluster/local/frames.ts";
import { cachedNativeProgram } from "../support/jobs/cached-compiler.ts";
import { createRack, type Rack } from "../support/network/netns.ts";
import { testMember } from "../support/cluster/peer-pair.ts";

/**
 * Two agents whose placer prefers the other machine. They share `shared`, and each has its own files in `local`. Needs
 * root, cgroup v2, a C compiler and make.
 */
const place = realpathSync(mkdtempSync(join(tmpdir(), "jobs-ties-")));
const [shared, local] = [join(place, "shared"), join(place, "local")];
const members = [1, 2].map((id) => testMember(id, { address: `10.77.0.${id + 10}` }));
const user = { uid: 64_001, gid: 64_001 };
const socketOf = (id: number): string => join(place, `agent-${id}.sock`);
const agents: ({ kill: (signal: NodeJS.Signals) => boolean } & Promise<unknown>)[] = [];
let rack: Rack;

const files = `
  umask 022
  script() { printf '#!%s\\n%s\\n' "$2" "$3" >"$1"; chmod +x "$1"; }
  mkdir -m 1777 shared; mkdir bin local; cd local
  mkdir bin lib lib/sub equal-lib; mkdir -m 1777 tmp; mkdir -m 700 run; chown ${user.uid} run
  for name in data equal writable lib/sub/a.so equal-lib/a.so; do echo home >$name; done; chmod 666 writable
  script bin/tool /bin/sh 'echo home'; script bin/equal-tool /bin/sh :
  cp -a ../local ../node; echo node | tee ../node/data >../node/lib/sub/a.so
  script ../node/bin/tool /bin/sh 'echo node'
  mkdir ../node/early; script ../node/early/equal-tool /bin/sh :; script ../node/early/node-tool /bin/sh :
  mkdir -m 1777 home-tmp; mkdir toolset; script toolset/cc /bin/sh :
  cd ../shared; mkdir -p src/lib; ln -s ${local}/tmp out; ln -s ${local}/tmp/new dangling; ln -s ${local}/data src/link
  script program /bin/sh :; script direct ${local}/bin/tool; script through-env '/usr/bin/env tool'`;

before(async () => {
  chmodSync(place, 0o755);
  await execa("sh", ["-ec", files], { cwd: place });
  const program = await cachedNativeProgram(join(place, "native"));
  symlinkSync(program, join(place, "bin/mexec"));
  rack = await createRack({
    clients: members.map(({ name, address }) => ({ name, address: `${address}/24` })),
  });
  // The node has another build of one standard utility, and lacks another.
  const nodeMounts = `mount --bind ${place}/node ${local}; mount --bind /bin/true /usr/bin/sync; mount --bind /dev/null /usr/bin/tac`;
  const started = members.map(async ({ id, name }) => {
    const options = { own: id, members, program, socket: socketOf(id), shared: [shared], port: 7946 };
    const driver = [
      process.execPath,
      join(import.meta.dirname, "../support/jobs/job-agent-driver.ts"),
      JSON.stringify(options),
    ];
    const mounts = id === 1 ? [] : ["unshare", "--mount", "sh", "-ec", `${nodeMounts}; exec "$@"`, "sh"];
    const network = `--net=/run/netns/${rack.client(name).namespace}`;
    const agent = execa("nsenter", [network, ...mounts, ...driver], { stderr: "inherit", reject: false });
    agents.push(agent);
    assert.equal(
      (await createInterface({ input: agent.stdout })[Symbol.asyncIterator]().next()).value,
      "ready",
    );
  });
  await Promise.all(started);
});

after(async () => {
  for (const agent of agents) agent.kill("SIGTERM");
  await Promise.all(agents);
  await rack.dispose();
  rmSync(place, { recursive: true });
});

/** Runs a line of bash as a user in the shared directory. `$L` is the local directory. */
function bash(line: string) {
  const PATH = `${place}/bin:${local}/early:/usr/bin:/bin:${local}/bin`;
  return execa("bash", ["-c", `L=${local}; ${line}`], {
    env: { PATH, HOME: shared, PROVISION_AGENT_SOCKET: socketOf(1) },
    extendEnv: false,
    cwd: shared,
    stdin: "ignore",
    reject: false,
    ...user,
  });
}

async function assertLeaves(...lines: string[]): Promise<void> {
  for (const line of lines) {
    const { stderr } = await bash(line.replace("mexec", "mexec -v"));
    assert.match(stderr, /^mexec: running on n002/m, `${line}\n${stderr}`);
  }
}

/** Each entry is a line and a part of the reason. */
async function assertStays(cases: Record<string, string>): Promise<void> {
  for (const [line, reason] of Object.entries(cases)) {
    const { stderr } = await bash(line.replace("mexec", "mexec -v"));
    const given = /^mexec: running locally: (?<reason>.*)/m.exec(stderr)?.groups?.["reason"] ?? "";
    assert.ok(given.replaceAll(local, "$L").includes(reason), `${line}\n${stderr}`);
  }
}

test("a command runs at home if the node would run another program", async () => {
  assert.equal((await bash("mexec tool")).stdout, "home");
  const tool = "$L/bin/tool is not the same on n002";
  await assertStays({
    "mexec --best tool": tool,
    "mexec $L/bin/tool": tool,
    "mexec ./direct": tool,
    "mexec ./through-env": tool,
    "mexec env X=1 timeout 5 tool": tool,
    "mexec ./program CC=tool": tool,
    "mexec sh -ec 'cd src && if true; then X=1 tool | cat; fi'": tool,
    "mexec sh -c 'echo \"$(tool)\"'": tool,
    "f() { tool; }; export -f f; mexec bash -c f": tool,
    "mexec equal-tool": "$L/early/equal-tool is not the same",
    "PATH=$L/toolset:$PATH mexec ./program": "$L/toolset (PATH)",
    "mexec tac": "tac is not installed on n002",
  });
  await assertLeaves(
    "mexec sync",
    "mexec sh -c './program; sync; echo tool >tool'",
    "mexec $L/bin/equal-tool",
    "mexec node-tool",
    "mexec sh -c 'mexec --help'",
  );
});

test("a command runs at home if it names a file that the node does not have alike", async () => {
  await assertStays({
    "mexec cat $L/data": "$L/data is not the same on n002",
    "mexec cat ../local/data": "../local/data is not the same",
    "mexec sh -c 'cd src; cat link'": "src/link is not the same",
    "mexec cat $L/writable": "$L/writable is not shared",
    "mexec ls $L/equal-lib": "$L/equal-lib is not shared",
    'mexec sh -c "cat $L/equal-lib/*.so"': "$L/equal-lib/*.so is not shared",
    "mexec ./program -o$L/tmp/a": "$L/tmp/a is not shared",
    "mexec ./program -isystem$L/lib": "$L/lib is not shared",
    "mexec ./program --out=$L/tmp/b/c": "$L/tmp/b/c is not shared",
    "mexec ./program src:$L/lib": "$L/lib is not shared",
    "mexec ./program \"open('$L/data')\"": "$L/data is not the same",
    "mexec touch out/d": "out/d is not shared",
    "mexec sh -c 'echo >dangling'": "dangling is not shared",
    "mexec --detach --output $L/tmp/log true": "$L/tmp/log (--output) is not shared",
    "mexec -C out true": "out is not shared",
    "cd $L/tmp; mexec --best true": "$L/tmp is not shared",
    "mexec cat /proc/cpuinfo": "/proc/cpuinfo is not shared",
    "mexec ./program -O2 -march=native": "-march=native selects the CPU",
    "mexec ./program http://localhost:8000/": "loopback",
  });
  await assertLeaves(
    "mexec cat $L/equal /dev/null $L/absent",
    "mexec touch new $PWD/src/new src/../other",
    "mexec ./program -Isrc/lib https://example.org/usr 'a / b' s/a/b/ /^#/d",
    "mexec sh -c 'echo $((4 / 2)) >/dev/stderr; readlink /proc/self/ns/net ~/new'",
    "mexec ./program $(seq -f ../shared/file%g 5000)",
  );
});

/** Writes an executable bash script in the shared directory, and returns a line that runs it. */
function withScript(text: string, line = "mexec ./job"): string {
  const encoded = Buffer.from(`#!/bin/bash\n${text.replaceAll("$L", local)}\n`).toString("base64");
  return `# ${JSON.stringify(text).replaceAll("mexec", "")}\necho ${encoded} | base64 -d >job; chmod +x job; ${line}`;
}

test("a shell script is judged by its commands, however it is started", async () => {
  assert.equal((await bash(withScript("cat $L/data | cat"))).stdout, "home");
  await bash("mkdir outer");
  const lines = [
    "mexec ./job",
    "mexec bash -euo pipefail job",
    "mexec bash <job",
    "mexec timeout 5 sh ./job",
    "mexec sh -c '. ./job'",
    "mexec sh -c 'cd src && sh <../job'",
    "mexec ./program ./job",
    "PATH=$PWD:$PATH mexec job",
    "sed -i 1d job; mexec ./job",
    `printf '#!/usr/bin/env bash\\nsource "$(dirname "$0")/../job"\\n' >outer/run; mexec bash outer/run`,
    `echo 'D=$(cd "\${BASH_SOURCE[0]%/*}/.." && pwd); "$D/job"' >outer/run; mexec bash outer/run`,
  ];
  await assertStays(
    Object.fromEntries(lines.map((line) => [withScript("cat $L/data", line), "$L/data (in "])),
  );
});

test("a script runs at home if any of its commands would", async () => {
  const cases = {
    "# it's a comment\ntool": "$L/bin/tool (in job) is not the same",
    "cat <<'END'\ndon't\nEND\ncase $1 in a) ;; *) tool;; esac": "$L/bin/tool",
    'run() { "$@"; }\nrun tool': "$L/bin/tool",
    'P="tool -x"; $P': "$L/bin/tool",
    'eval "tool -x"': "$L/bin/tool",
    "if false; then\nexec true\nfi\nexec >log\nfalse &&\nexec true\ntool": "$L/bin/tool",
    'D=$L; cat "$D/data"': "$L",
    'cat "${1:-$L/data}"': "$L/data",
    "cat >settings <<END\ninput=$L/data\nEND": "$L/data",
    "sh <<END\ntool\nEND": "$L/bin/tool",
    "cat <(echo a) $L/data": "$L/data",
    "cat $L/lib/$1/*.so": "$L/lib (in job) is not the same",
    "FILES=(a\n$L/data)": "$L/data",
    "echo 1 >$L/tmp/result": "$L/tmp/result (in job) is not shared",
    "export LD_LIBRARY_PATH=$L/lib:$LD_LIBRARY_PATH": "$L/lib",
    "PATH=$L/toolset:$PATH": "$L/toolset",
  };
  await assertStays({
    ...Object.fromEntries(Object.entries(cases).map(([text, reason]) => [withScript(text), reason])),
    [withScript("cat $TMPDIR/input", "touch $L/tmp/input; TMPDIR=$L/tmp mexec ./job")]: "$L/tmp/input",
    [withScript(":", "yes '# long' | head -c 1100000 >>job; mexec ./job")]: "more than 1 MiB",
  });
});

test("an ordinary script leaves the home node", async () => {
  const scripts = [
    'set -euo pipefail # not $L/data\ncd "$(dirname "$0")"\nmkdir -p run; cd run; cd ..\ntime sync >/dev/null 2>&1',
    'a=$(mktemp); b=$(mktemp -d /tmp/b.XXXXXX); c=/tmp/c.$$; echo >"$c"\nrm -r "$a" "$b" "$c" "${TMPDIR:-/tmp}"/d',
    'usage() { cat <<-END\n\ttool $L/data\n\tEND\n}\necho "PATH is $PATH, not /tmp" >&2; usage "tool failed"',
    "case $1 in\n  tool | tac) ;;\n  (/tmp/*) ;;\nesac\n./program tool; for ((i = 0; i < 2; i++)); do :; done",
    "export PATH=/usr/bin:/bin:$PATH; cut -d/ -f1 /proc/cpuinfo | egrep -c . ; ldd /bin/true",
    "cat $L/equal-lib/$1.so $L/equal-lib/*",
    "module load tool/1.2; tool",
    'W=/tmp/job-$MEXEC_JOB; mkdir "$W"; rmdir "$W"',
    'off() { PATH="${OLD:-}"; }\nOLD="$PATH"; ENV=$PWD/env; PATH="$ENV/bin:$PATH"; export PATH; tool',
    "'''exec' ./program \"$0\" \"$@\"\n' '''\ntool = '$L/data'",
    'if [ -z "$1" ]; then ./job again; fi; source ~/.bashrc',
  ];
  await bash("mkdir -p env/bin; cp program env/bin/tool; echo 'cat $L/data; tool' >.bashrc");
  await assertLeaves(...scripts.map((text) => withScript(text)));
  await assertLeaves(withScript('sort -T "$TMPDIR" -o $TMPDIR/sorted job', "TMPDIR=$L/tmp mexec ./job"));
});

/** Returns a line that writes a script in another language, and then runs `line`. Only Perl has to be installed. */
function withSource(text: string, line = "mexec perl fit"): string {
  const encoded = Buffer.from(`${text.replaceAll("$L", local)}\n`).toString("base64");
  return `# ${JSON.stringify(text)}\necho ${encoded} | base64 -d >fit; chmod +x fit; ${line}`;
}

test("a script in another language is judged by the paths that it quotes", async () => {
  const reads = '#!/usr/bin/perl\nopen F, "<$L/data"; print <F>';
  assert.equal((await bash(withSource(reads))).stdout, "home");
  const lines = [
    "mexec ./fit",
    "mexec perl -w fit",
    "mexec ./program env/bin/python3 -u fit",
    "mexec sh -c 'cd src; perl <../fit'",
    withScript("timeout 5 perl fit").replace(/^#.*\n/, ""),
  ];
  const cases = {
    'glob.glob("$L/lib/*.txt")': "$L/lib (in fit) is not the same",
    "# it's a comment\nos.listdir('$L/lib/')": "$L/lib (in fit)",
    'open(f"$L/tmp/result-{seed}", "w")': "$L/tmp/result-* (in fit) is not shared",
    'open F, "> $L/tmp/result-$ARGV[0]"': "$L/tmp/result-*",
    "my $text = `$L/bin/tool -x`": "$L/bin/tool (in fit)",
    'query = """\n  select 1\n"""\nread("$L/data")': "$L/data",
    '%files = (a => "$L/data")': "$L/data",
  };
  await assertStays({
    ...Object.fromEntries(lines.map((line) => [withSource(reads, line), "$L/data (in fit)"])),
    ...Object.fromEntries(Object.entries(cases).map(([text, reason]) => [withSource(text), reason])),
  });
});

test("an ordinary script in another language leaves the home node", async () => {
  const scripts = [
    'x = 1 # not "$L/data"\n// nor "$L/data"\n"""Call it so:\n  fit("$L/data")\n"""',
    'print("$L/data is not needed"); path.split("/"); dir = "/tmp"; html = "</td></tr>"',
    'get("/api/v1/users"); get("https://example.org/usr/lib"); open(base + "/results/a.txt")',
    'open("/proc/cpuinfo"); open(f"/proc/{pid}/stat"); open("/dev/null"); run("/usr/bin/sync")',
    'open(f"/tmp/work.{os.getpid()}")\ntempfile.mkdtemp(dir="/var/tmp")\nopen F, ">/tmp/work.$$"',
    `open("$L/equal"); glob("$L/equal-lib/*.so"); open("${shared}/new"); run("${shared}/fit")`,
  ];
  await assertLeaves(...scripts.map((text) => withSource(text)));
  await assertLeaves(withSource('open("$L/data")', "mexec wc fit"));
});

test("a program runs at home if the node has other libraries outside the distribution", async () => {
  const build = `set -e; cd ${place}
    library() { echo "int $2(void) { return $3; }" | cc -shared -fPIC -xc - -o $1/lib$2.so "\${@:4}"; }
    program() { echo "int $2(void); int main(void) { return $2(); }" | cc -xc - -o $1 -l$2 "\${@:3}"; }
    library local value 9; library node value 7; library local equal 1; cp local/libequal.so node
    library shared outer 'value()' -std=gnu89 -w -Llocal -lvalue -Wl,-rpath,${local}
    program shared/direct-library value -Llocal -Wl,-rpath,${local}
    program shared/indirect-library outer -Lshared -Wl,-rpath,'$ORIGIN'
    program shared/equal-library equal -Llocal -Wl,--disable-new-dtags,-rpath,'/absent:$ORIGIN/../local'
    program shared/cached-library value -Llocal
    mkdir etc; echo ${local} >etc/conf; /sbin/ldconfig -X -f etc/conf -C etc/cache`;
  await execa("bash", ["-c", `umask 022; ${build}`]);
  assert.equal((await bash("mexec ./direct-library")).exitCode, 9);
  const reason = "$L/libvalue.so (a library of ";
  await assertStays({ "mexec ./direct-library": reason, "mexec sh -c ./indirect-library": reason });
  await assertLeaves("mexec ./equal-library");
  const withCache = `mount --bind ${place}/etc/cache /etc/ld.so.cache; ${place}/bin/mexec --why ./cached-library`;
  const { stdout } = await execa("unshare", ["--mount", "sh", "-ec", withCache], {
    cwd: shared,
    env: { PATH: "/usr/bin:/bin", PROVISION_AGENT_SOCKET: socketOf(1) },
    extendEnv: false,
  });
  assert.match(stdout, /libvalue\.so \(a library of cached-library\) is not the same/);
});

test("--nodes all accepts the nodes' local files", async () => {
  assert.equal((await bash("mexec -n 'all,!n001' cat $L/data")).stdout, "node");
});

test("variables that select local files keep a command at home, and those of a login do not", async () => {
  await assertStays({
    "LD_LIBRARY_PATH=/usr/lib:$L/lib mexec true": "$L/lib (LD_LIBRARY_PATH) is not the same",
    "LD_PRELOAD=$L/data mexec true": "$L/data (LD_PRELOAD)",
    "PYTHONPATH=$L/tmp mexec true": "$L/tmp (PYTHONPATH) is not shared",
    "TMPDIR=$L/home-tmp mexec true": "$L/home-tmp (TMPDIR)",
    "mexec -e RESULT=$L/tmp/result true": "(RESULT)",
    "CC=tool mexec ./program": "$L/bin/tool (CC)",
    "RUSTFLAGS='-C target-cpu=native' mexec ./program": "target-cpu=native",
    "XDG_RUNTIME_DIR=$L/run mexec sh -c 'ls $XDG_RUNTIME_DIR'": "$L/run is not shared",
  });
  const login = `XDG_RUNTIME_DIR=$L/run SSH_AUTH_SOCK=$L/run/ssh MAIL=$L/tmp/mail SSH_TTY=/dev/tty OLDPWD=$L/tmp HOME=$L/run \
    DBUS_SESSION_BUS_ADDRESS=unix:path=$L/run/bus PATH=$L/run/bin:$HOME/bin:$PATH`;
  await assertLeaves(
    `${login} mexec ./program`,
    "TMPDIR=$L/tmp LD_LIBRARY_PATH=$L/equal-lib:$PWD/src:/usr/lib mexec ./program",
    "PYTHONPATH=$L/tmp mexec -e LANG true",
  );
});

test("a command that can be using another descriptor runs at home", async () => {
  assert.equal((await bash("mexec cat <(echo substituted)")).stdout, "substituted");
  const make = (recipe: string): string => `printf 'all:\\n\\t${recipe}\\n' | make -s -j2 -f -`;
  await assertStays({
    "mexec ./program 3<program": "descriptor 3",
    "exec 20<program; mexec bash -c 'cat <&20'": "descriptor 20",
    "mexec sh -c 'echo >/dev/tty'": "/dev/tty",
    [make("+mexec make --version")]: "jobserver",
  });
  await assertLeaves(
    "exec 5</dev/zero 20<program; mexec ./program",
    "flock lock mexec ./program",
    "exec 3<program; setsid -w sh -c 'mexec ./program; :'; :",
    make("mexec ./program"),
    make("+mexec ./program 3"),
  );
});

test("named nodes run the command with their own files, but cannot get a descriptor", async () => {
  assert.equal((await bash("mexec -n n002 tool")).stdout, "node");
  assert.equal((await bash("mexec -n n001,n002 cat <(echo substituted)")).stdout, "substituted");
  for (const option of ["-n n002", "--all", "--migratable"]) {
    const { exitCode, stderr } = await bash(`mexec ${option} cat <(echo substituted)`);
    assert.equal(exitCode, 255);
    assert.match(stderr, /an argument refers to descriptor 63/);
  }
});

test("--why gives the reason", async () => {
  assert.match((await bash("mexec --why tool")).stdout, /bin\/tool is not the same on n002$/m);
});

test("the control characters of a path do not reach the terminal", async () => {
  const { stdout, stderr } = await bash("f=$L/tmp/$'a\\e[2J'; mexec -v test -e $f; mexec --why cat $f");
  for (const text of [stdout, stderr]) assert.match(text, /tmp\/a\\u001b\[2J is not shared/);
});

/** Sends a request as mpmake does, and returns the frames of the reply. */
async function request(body: object): Promise<[number, string][]> {
  const payload = Buffer.from(JSON.stringify(body));
  const header = Buffer.from([0, 0, 0, 0, frame.request]);
  header.writeUInt32LE(payload.length);
  const socket = connect(socketOf(1));
  socket.write(Buffer.concat([header, payload]));
  const frames: [number, string][] = [];
  for (let bytes = await buffer(socket); bytes.length > 0; bytes = bytes.subarray(5 + bytes.readUInt32LE()))
    frames.push([bytes[4] ?? 0, bytes.toString("utf8", 5, 5 + bytes.readUInt32LE())]);
  return frames;
}

test("a command from a removed directory does not run in another one", async () => {
  const inRemoved = (line: string) => bash(`cd $(mktemp -d -p ${shared}) && rmdir $PWD && ${line}`);
  const named = await inRemoved("mexec -n n002 ls");
  assert.deepEqual([named.exitCode, named.stdout], [255, ""]);
  assert.match(named.stderr, /removed working directory/);
  const placed = await inRemoved("mexec ls");
  assert.deepEqual([placed.exitCode, placed.stdout], [0, ""], placed.stderr);
});

test("the agent lists the shared directories and compares paths for mpmake", async () => {
  const [[type, list] = []] = await request({ kind: "shared" });
  assert.equal(type, frame.text);
  assert.ok(list?.split("\0").includes(`+${shared}`), list);
  const different = `${shared}/out/../data\n${local}/\n`;
  assert.deepEqual(
    await request({ kind: "compare", node: "n002", paths: `${local}/equal\n${different}${local}/lib/\n` }),
    [
      [frame.text, different],
      [frame.done, "\0"],
    ],
  );
  for (const wrong of [
    { node: "n009", paths: "" },
    { node: "n002", paths: "relative\n" },
  ])
    assert.equal((await request({ kind: "compare", ...wrong }))[0]?.[0], frame.error);
});
