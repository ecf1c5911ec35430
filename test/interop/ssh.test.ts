import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { parse } from "yaml";
import type { SshHostKey } from "../../server/state/model/node.ts";
import { generateSshHostKey } from "../../server/nodes/overlay/files/ssh-host-key.ts";
import { provisionCommand } from "../../server/paths.ts";
import { createHeadProcess, type HeadProcess } from "../support/head/head-process.ts";
import { createRack, type Rack } from "../support/network/netns.ts";
import { ansibleCommand, sshdCommand, writeInventoryScript } from "../support/nodes/ssh-packages.ts";
import { until } from "../support/general/until.ts";

// n1 to n3 run OpenSSH with their host keys from the inventory. n4 has another key, and n5 and n6 have no SSH server.

const directory = mkdtempSync(join(tmpdir(), "provision-test-"));
const key = join(directory, "key");
const bar = "-".repeat(15);
let rack: Rack;
let head: HeadProcess;

async function provision(...words: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await head.provision(...words);
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

const execLine = (...words: string[]): string[] => [
  provisionCommand,
  "--config",
  head.config,
  "exec",
  ...words,
];
const exec = (...words: string[]) => rack.exec(rack.head, execLine("-i", key, ...words), { reject: false });

before(async () => {
  rack = await createRack({
    clients: [1, 2, 3, 4, 5, 6].map((each) => ({ name: `n${each}`, address: `10.77.0.1${each}/24` })),
  });
  head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  await head.start();
  await provision("add-node", "n[1-6]", "--ip", "10.77.0.11+", "--force");
  const user = generateSshHostKey("user");
  writeFileSync(key, user.privateKey, { mode: 0o600 });
  const { nodes } = parse(await provision("export", "--secrets")) as {
    nodes: Record<string, { sshHostKey: SshHostKey }>;
  };
  for (const name of ["n1", "n2", "n3", "n4"]) {
    const home = join(directory, name);
    const { privateKey } =
      name === "n4" ? generateSshHostKey("other") : (nodes[name]?.sshHostKey ?? assert.fail());
    mkdirSync(home);
    writeFileSync(join(home, "host-key"), privateKey, { mode: 0o600 });
    writeFileSync(join(home, "authorized_keys"), user.publicKey);
    writeFileSync(join(home, "kind"), name === "n2" ? "odd one\n" : "usual\n");
    void rack.spawn(rack.client(name), sshdCommand(home), { stdio: "ignore" });
    await until(
      `${name} listens`,
      async () => (await rack.exec(rack.client(name), ["ss", "-Hltn"])).stdout !== "",
    );
  }
});

after(async () => {
  await head.stop();
  await rack.dispose();
  rmSync(directory, { recursive: true, force: true });
});

test("exec folds equal output, and passes options after the range to the command", async () => {
  assert.partialDeepStrictEqual(await exec("n[1-3]", "cat", "-n", "kind", "&& id -u"), {
    stdout: `${bar}\nn[1,3] (2)\n${bar}\n     1\tusual\n0\n${bar}\nn2\n${bar}\n     1\todd one\n0`,
    stderr: "",
    exitCode: 0,
  });
});

test("exec names the nodes that fail, have another host key or cannot be reached", async () => {
  const { stdout, stderr, exitCode } = await exec(
    "all",
    "--",
    "touch ran; grep -q usual kind || { printf 'a\\033[2J' >&2; exit 3; }",
  );
  assert.deepEqual([stdout, exitCode], ["", 1]);
  assert.match(stderr, /\nn2\n-+\na\\u001b\[2J\n/);
  assert.match(stderr, /\nn4\n[^]*Host key verification failed/);
  assert.match(stderr, /\nn\[5-6\] \(2\)\n-+\nssh: connect to host NODE port 22: Connection refused\n/);
  assert.match(stderr, /provision: n2: exit status 3\nprovision: n\[4-6\]: exit status 255$/);
  assert.deepEqual(
    ["n3", "n4"].map((name) => existsSync(join(directory, name, "ran"))),
    [true, false],
  );
});

test("exec explains a key that the nodes refuse, and runs nothing in a dry run or after a usage error", async () => {
  const other = join(directory, "other-key");
  writeFileSync(other, generateSshHostKey("other").privateKey, { mode: 0o600 });
  const refused = await rack.exec(rack.head, execLine("-i", other, "n1", "true"), { reject: false });
  assert.match(refused.stderr, /Permission denied[^]*try: add your public key to authorizedKeys/);
  assert.equal((await exec("--dry-run", "n[1-2]", "touch", "dry")).stdout, "would run on n[1-2]: touch dry");
  const late = await exec("n1", "--dry-run", "touch", "dry");
  assert.deepEqual([late.exitCode, existsSync(join(directory, "n1/dry"))], [2, false]);
});

test("exec limits the time and the output of each node", async () => {
  const script = "grep -q usual kind || { echo waiting; sleep 100; }; head -c 3M /dev/zero | tr '\\0' x";
  const { stdout, exitCode } = await exec("--json", "--timeout", "10", "n[1-2]", script);
  assert.deepEqual((JSON.parse(stdout) as { nodes: unknown }).nodes, [
    { name: "n1", status: 0, stdout: "x".repeat(2 ** 20), stderr: "", truncated: true },
    { name: "n2", stdout: "waiting\n", stderr: "", error: "timed out after 10 s" },
  ]);
  assert.equal(exitCode, 1);
});

test("exec fails if it cuts an output, although the command has succeeded", async () => {
  const statusOf = async (...words: string[]) => (await exec(...words)).exitCode;
  assert.equal(await statusOf("n1", "yes | head -c 1048576"), 0);
  assert.equal(await statusOf("n1", "yes | head -c 1048577"), 1);
  assert.equal(await statusOf("--json", "n1", "yes | head -c 1048577 >&2"), 1);
});

/** Runs a shell script on the head, in which "$@" is `provision exec` with the key. */
const shell = (script: string) =>
  rack.exec(rack.head, ["sh", "-c", script, "sh", ...execLine("-i", key)], { reject: false, cwd: directory });

test("exec sends all of a slow pipe or a file to every node, also to one that starts late", async () => {
  const data = randomBytes(3_000_000);
  writeFileSync(join(directory, "data"), data);
  const { exitCode, stderr } = await shell(`set -e
    { until [ -e n1/piped ]; do sleep 0.1; done; cat data; } | "$@" --parallel 2 'n[1-3]' 'cat >piped'
    "$@" --parallel 2 'n[1-3]' 'cat >redirected' <data`);
  assert.equal(exitCode, 0, stderr);
  assert.match(
    stderr,
    /^provision: note: read [^\n]* of piped input for the nodes; --no-stdin leaves it unread$/,
  );
  for (const name of ["n1", "n2", "n3"])
    for (const file of ["piped", "redirected"])
      assert.ok(readFileSync(join(directory, name, file)).equals(data), `${name}/${file}`);
});

test("exec leaves a loop its lines, from a file or with --no-stdin", async () => {
  const { stdout } = await shell(`printf 'n1\\nn2\\n' >list
    while read node; do "$@" $node 'wc -l'; done <list
    cat list | while read node; do "$@" --no-stdin $node 'wc -l'; done`);
  assert.equal(stdout.replaceAll(`${bar}\n`, ""), "n1\n1\nn2\n0\nn1\n0\nn2\n0");
});

test("exec does not wait for an endless pipe, and fails if a command reads beyond the limit", async () => {
  const { stdout, stderr, exitCode } = await shell(
    `yes | "$@" n1 head -n 1 && yes | "$@" n1 'cat >/dev/null && touch endless'`,
  );
  assert.deepEqual([stdout, exitCode], [`${bar}\nn1\n${bar}\ny`, 1]);
  assert.match(stderr, /provision: n1: the input is incomplete: it exceeds the limit of 256 MiB for a pipe/);
  await noProcess("touch endless");
  assert.equal(existsSync(join(directory, "n1/endless")), false);
});

/** Waits until no process has a text in its command line. */
const noProcess = (text: string) =>
  until(
    `no process runs ${text}`,
    async () => (await execa("pgrep", ["-f", text], { reject: false })).failed,
  );

for (const [cause, cut] of [
  ["Ctrl-C", (pid: number) => process.kill(pid, "SIGINT")],
  [
    "a killed ssh",
    (pid: number) =>
      process.kill(Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")), "SIGKILL"),
  ],
] as const) {
  test(`a command does not see the end of an input that ${cause} has cut short`, async () => {
    const [part, whole] = ["part", "whole"].map((name) => join(directory, "n1", name));
    rmSync(part, { force: true });
    // timeout moves its command to another process group.
    const script = `timeout 600 sh -c 'cat >${part} && mv ${part} ${whole}'; touch ${whole}`;
    const running = rack.spawn(rack.head, execLine("-i", key, "n1", script), { stdin: "pipe" });
    running.stdin.write("first half");
    await until("the node has a part", () => existsSync(part) && readFileSync(part, "utf8") !== "");
    cut(running.pid);
    assert.notEqual((await running).exitCode, 0);
    await noProcess(whole);
    assert.equal(existsSync(whole), false);
  });
}

test("an idle pipe neither delays a command, nor ends what it leaves running, nor a command that is interrupted", async () => {
  const withIdlePipe = (script: string) =>
    rack.spawn(rack.head, execLine("-i", key, "n1", script), { stdin: "pipe" });
  const later = (name: string): string => `until [ -e go ]; do sleep 0.1; done; touch ${name}`;
  const has = (name: string): boolean => existsSync(join(directory, "n1", name));
  assert.equal((await withIdlePipe(`{ ${later("daemon")}; } >/dev/null 2>&1 &`)).exitCode, 0);
  const running = withIdlePipe(`touch began; ${later("upgraded")}`);
  await until("the command runs", () => has("began"));
  running.kill("SIGINT");
  await running;
  await exec("n1", "touch go");
  await until("both have finished", () => has("daemon") && has("upgraded"));
});

test("exec fails if it cannot read its input", async () => {
  const { stderr, exitCode } = await shell(`"$@" n1 cat <.`);
  assert.match(stderr, /provision: n1: the input is incomplete: EISDIR/);
  assert.equal(exitCode, 1);
});

test("exec folds only outputs whose bytes are equal", async () => {
  const differing = (usual: string, odd: string): string =>
    `if grep -q usual kind; then ${usual}; else ${odd}; fi`;
  const folded = async (script: string): Promise<string> =>
    (await exec("n[1-3]", script)).stdout.replaceAll(`${bar}\n`, "");
  assert.equal(await folded(differing("echo a", "printf 'a\\r\\n'")), "n[1,3] (2)\na\nn2\na\\r");
  const latin1 = differing("printf '\\351'", "printf '\\350'");
  assert.equal(await folded(latin1), "n[1,3] (2)\n\\xe9\nn2\n\\xe8");
  const long = await folded("head -c 1M /dev/zero | tr '\\0' x; cat kind");
  assert.equal(long.replaceAll("x", ""), "n[1,3] (2)\n\nn2\n");
  assert.partialDeepStrictEqual(JSON.parse((await exec("--json", "n[1-2]", latin1)).stdout), {
    nodes: [{ stdoutBase64: "6Q==" }, { stdoutBase64: "6A==" }],
  });
  const own = await exec("n[1-2]", "set -- $SSH_CONNECTION; echo $3 >&2; exit 255");
  assert.match(own.stderr, /\nn1\n-+\n10\.77\.0\.11\n-+\nn2\n-+\n10\.77\.0\.12\n/);
});

test("the user's SSH configuration changes neither the time limit, the host key check, the input nor the output", async () => {
  const bin = join(directory, "bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "ssh"), `#!/bin/sh\nexec /usr/bin/ssh -F ${bin}/config "$@"\n`, { mode: 0o755 });
  const run = (config: string[], script: string) => {
    writeFileSync(join(bin, "config"), config.join("\n"));
    return shell(`PATH=${bin}:$PATH; ${script}`);
  };
  const sharing = [
    "ControlMaster auto",
    `ControlPath ${bin}/%h`,
    "ControlPersist 300",
    "UserKnownHostsFile /dev/null",
  ];
  const shared = await run(
    sharing,
    `for host in 11 14; do ssh -i key -o StrictHostKeyChecking=no root@10.77.0.$host true 2>/dev/null; done
    "$@" --timeout 5 n1,n4 sleep 1000`,
  );
  assert.match(shared.stderr, /provision: n1: timed out after 5 s\nprovision: n4: exit status 255$/);
  const proxied = await run(["ProxyCommand setsid sleep 1000"], `"$@" --timeout 1 n1 true`);
  assert.equal(proxied.stderr, "provision: n1: timed out after 1 s");
  const odd = ["StdinNull yes", "ForkAfterAuthentication yes", "SessionType none", "RemoteCommand true"];
  const local = ["PermitLocalCommand yes", "LocalCommand echo local"];
  assert.partialDeepStrictEqual(await run([...odd, ...local], `echo sent | "$@" n1 'cat; exit 3'`), {
    stdout: `${bar}\nn1\n${bar}\nsent`,
    exitCode: 1,
  });
});

test("Ctrl-C prints the output so far, and starts no further node", async () => {
  const script = "cat kind; grep -q usual kind || { touch waits; sleep 100; }";
  const running = rack.spawn(rack.head, execLine("-i", key, "--parallel", "1", "n[1-3]", script));
  await until("n2 waits", () => existsSync(join(directory, "n2/waits")));
  running.kill("SIGINT");
  const { stdout, stderr, exitCode } = await running;
  assert.match(String(stdout), /^-+\nn1\n-+\nusual/);
  assert.equal(stderr, "provision: n2: interrupted\nprovision: n3: not started\nprovision: interrupted");
  assert.equal(exitCode, 130);
});

test("Ansible reads the same hosts and groups from the script and from the file", async () => {
  await provision("add-group", "gpu-a100", "--group", "compute");
  for (const name of ["2u", "ungrouped", "plugin"]) await provision("add-group", name);
  await provision("set-node", "n[1-2]", "--group", "gpu-a100,2u");
  await provision("set-node", "n[3-4]", "--group", "compute,ungrouped");
  await provision("set-node", "n6", "--rename", "no");
  const file = join(directory, "hosts.json");
  await provision("export", "--format", "ansible", file);
  const read = async (inventory: string): Promise<unknown> => {
    const { stdout, stderr } = await rack.exec(
      rack.head,
      ansibleCommand(directory, "ansible-inventory", "-i", inventory, "--list"),
    );
    assert.equal(stderr, "");
    const { all: _all, ...rest } = JSON.parse(stdout) as Record<string, unknown>;
    return rest;
  };
  const listed = await read(writeInventoryScript(directory, head.config));
  assert.partialDeepStrictEqual(listed, {
    compute: { children: ["gpu_a100"], hosts: ["n3", "n4"] },
    gpu_a100: { hosts: ["n1", "n2"] },
    _2u: { hosts: ["n1", "n2"] },
    _ungrouped: { hosts: ["n3", "n4"] },
    ungrouped: { hosts: ["n5", "no"] },
    _meta: { hostvars: { no: { ansible_host: "10.77.0.16", ansible_user: "root" } } },
  });
  assert.deepEqual(await read(file), listed);
});

test("Ansible pings the nodes that have their host key from the inventory", async () => {
  const inventory = writeInventoryScript(directory, head.config);
  const python = "ansible_python_interpreter=/usr/bin/python3";
  const words = ["-i", inventory, "--private-key", key, "-e", python, "--one-line", "-m", "ping", "n2,n3,n4"];
  const { stdout, stderr } = await rack.exec(rack.head, ansibleCommand(directory, "ansible", ...words), {
    reject: false,
  });
  const outcomes = stdout.match(/^n\d \| \w+/gm)?.toSorted();
  assert.deepEqual(outcomes, ["n2 | SUCCESS", "n3 | SUCCESS", "n4 | UNREACHABLE"], stdout + stderr);
  assert.doesNotMatch(stderr, /transfer mechanism failed/);
});
