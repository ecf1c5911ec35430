import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { startFarm } from "./compile-farms.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { type SshNode, startSsh } from "./ssh-node.ts";

const machines = 3;
const home = 1;
const everyone = Array.from({ length: machines }, (_, index) => `${index + 1}:alive`).join(" ");
/** Clients at a time, enough that no node waits for the next job. */
const atOnce = 16;

/** mexec between whole agents in network namespaces, which share this machine's processors. */
export async function mexecSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const nodes = await createClusterRack(machines);
  try {
    for (const { id } of nodes.membership.members) nodes.start(id);
    for (const { id } of nodes.membership.members) await nodes.knows(id, everyone);
    await script(nodes, loop(50, `"$mexec" -N -n n002 true`));
    await measureIdle(bench, nodes, measurements);
    const ssh = await sshOf(bench, nodes).catch((error: unknown) => measurements.fail(sshName, error));
    const ways = [
      { name: ours, prefix: `"$mexec" -N -n n002` },
      ...(ssh === undefined ? [] : [{ name: sshName, prefix: ssh.prefix }]),
    ];
    for (let round = 0; round < (bench.quick ? 2 : 5); round += 1) {
      bench.workplace.say(`mexec, round ${round + 1}`);
      await measureTimes(bench, nodes, measurements, ways);
      await measureRate(bench, nodes, measurements);
      for (const way of ways) {
        await measureMany(bench, nodes, measurements, way);
        await measureStream(bench, nodes, measurements, way);
      }
    }
    await ssh?.stop();
    await measureCompile(bench, nodes, measurements).catch((error: unknown) =>
      measurements.fail("icecream", error),
    );
    await measureExactness(bench, nodes, measurements);
    return measurements.rows("mexec");
  } finally {
    await nodes.dispose();
  }
}

const sshName = "ssh, master connection";
type Way = { name: string; prefix: string };

async function sshOf(bench: Bench, nodes: ClusterRack): Promise<SshNode> {
  return await startSsh(await bench.rivals.get("sshd"), {
    directory: join(nodes.place, "ssh"),
    home: networkOf(nodes, home),
    node: networkOf(nodes, 2),
    address: "10.77.0.12",
  });
}

/** On the home, with `$mexec` the client. Rejects where the script fails. */
async function script(nodes: ClusterRack, text: string) {
  const { file, env } = nodes.command(home, "mexec");
  const words = [networkOf(nodes, home), "bash", "-c", text];
  return execa("nsenter", words, { cwd: nodes.shared, env: { ...env, mexec: file }, extendEnv: false });
}

const nameOf = (id: number): string => `n${String(id).padStart(3, "0")}`;
const networkOf = (nodes: ClusterRack, id: number): string =>
  `--net=/run/netns/${nodes.rack.client(nameOf(id)).namespace}`;

/** A closed loop that writes how long each turn took, in microseconds. */
const loop = (turns: number, command: string): string =>
  `set -e; for ((i = 0; i < ${turns}; i += 1)); do a=\${EPOCHREALTIME/./}; ${command}; b=\${EPOCHREALTIME/./}; echo $((b - a)); done`;

/** Sorted milliseconds of such a loop. */
async function times(nodes: ClusterRack, turns: number, command: string): Promise<number[]> {
  const { stdout } = await script(nodes, loop(turns, command));
  const found = stdout.split("\n").map((line) => Number(line) / 1000);
  return found.toSorted((left, right) => left - right);
}

const quantile = (sorted: readonly number[], share: number): number =>
  sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;

/** One job after the other. The shell's fork is in every figure; `true` by the shell alone says how much that is. */
async function measureTimes(
  bench: Bench,
  nodes: ClusterRack,
  measurements: Measurements,
  ways: readonly Way[],
): Promise<void> {
  const turns = bench.quick ? 300 : 1000;
  for (const { name, prefix } of ways) {
    const away = await times(nodes, turns, `${prefix} true`);
    const [p50, p99] = [quantile(away, 0.5), quantile(away, 0.99)];
    measurements.add("true on another node, p50", name, "ms", p50);
    measurements.add("true on another node, p99", name, "ms", p99);
  }
  measurements.add("true on another node, p50", goal, "ms", 6);
  measurements.add("true on another node, p99", goal, "ms", 20);
  const started = await times(nodes, turns, `"$mexec" --help >/dev/null`);
  measurements.addWithGoal("start of the client, p50", "ms", quantile(started, 0.5), 3);
  const shell = await times(nodes, turns, "/bin/true");
  measurements.add("true by the shell itself, p50", ours, "ms", quantile(shell, 0.5));
}

/** icecream runs nothing but compilers: its least job is a file of one line. */
async function measureCompile(bench: Bench, nodes: ClusterRack, measurements: Measurements): Promise<void> {
  bench.workplace.say("mexec, beside icecream");
  const farmMachines = nodes.membership.members.map(({ id, address }) => ({
    address,
    enter: ["nsenter", networkOf(nodes, id)],
  }));
  const farm = await startFarm.icecream(bench, farmMachines, nodes.place);
  const variables = Object.entries({ ...farm.environment, ICECC_PREFERRED_HOST: "m1" }).map((pair) =>
    pair.join("="),
  );
  const icecc = variables.join(" ");
  const compile = "gcc -c one.c -o one.o";
  try {
    // The first brings the compiler there. It compiles at home, without a word, when something is amiss.
    const { stderr } = await script(nodes, `echo 'int one;' >one.c; ICECC_DEBUG=debug ${icecc} ${compile}`);
    if (!stderr.includes("Have to use host 10.77.0.12") || stderr.includes("building_local"))
      throw new Error("icecream did not compile on the remote machine");
    for (let round = 0; round < (bench.quick ? 2 : 5); round += 1) {
      for (const [name, prefix] of Object.entries({ [ours]: `"$mexec" -N -n n002`, icecream: icecc })) {
        const p50 = quantile(await times(nodes, 40, `${prefix} ${compile}`), 0.5);
        measurements.add("a file of one line compiled on another node, p50", name, "ms", p50);
      }
    }
  } finally {
    await farm.stop();
  }
}

/** To one node, as many clients at once as its ssh server takes in one connection. */
async function measureMany(
  bench: Bench,
  nodes: ClusterRack,
  measurements: Measurements,
  { name, prefix }: Way,
): Promise<void> {
  const jobs = bench.quick ? 500 : 2000;
  const text = `TIMEFORMAT=%R; time seq ${jobs} | xargs -P ${atOnce} -I @ ${prefix} true`;
  const { stderr } = await script(nodes, text);
  const seconds = Number(stderr.trim().split("\n").at(-1));
  measurements.add(`${atOnce} clients at once, to one node`, name, "jobs/s", jobs / seconds);
}

/** Jobs as fast as they go, and what the home's processor spends on each: clients (with xargs, which starts them), agent, mexecd. */
async function measureRate(bench: Bench, nodes: ClusterRack, measurements: Measurements): Promise<void> {
  const jobs = bench.quick ? 1000 : 5000;
  const agents = await processesOf(nodes, home);
  const before = agents.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0);
  const text = `TIMEFORMAT='%R %U %S'; time seq ${jobs} | xargs -P ${atOnce} -n 1 "$mexec" -N -n n002,n003 true`;
  const { stderr } = await script(nodes, text);
  const [seconds = Number.NaN, user = 0, system = 0] = (stderr.trim().split("\n").at(-1) ?? "")
    .split(" ")
    .map(Number);
  const agent = agents.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0) - before;
  measurements.addWithGoal(`${atOnce} clients at once`, "jobs/s", jobs / seconds, 500);
  measurements.addWithGoal(
    "a job, of the home's processor",
    "ms CPU",
    ((user + system + agent) * 1000) / jobs,
    2,
  );
}

async function measureStream(
  bench: Bench,
  nodes: ClusterRack,
  measurements: Measurements,
  { name, prefix }: Way,
): Promise<void> {
  const bytes = (bench.quick ? 200 : 1000) * 1_000_000;
  const text = `a=\${EPOCHREALTIME/./}; ${prefix} head -c ${bytes} /dev/zero | wc -c; b=\${EPOCHREALTIME/./}; echo $((b - a))`;
  const [came, microseconds = Number.NaN] = (await script(nodes, text)).stdout.split("\n").map(Number);
  if (came !== bytes) throw new Error(`expected ${bytes} bytes, received ${came}`);
  measurements.add("standard output", name, "MB/s", bytes / microseconds);
  if (name === ours) measurements.add("standard output", goal, "MB/s", 100);
}

/** Every job has a status, an output and errors of its own; each is looked at. */
async function measureExactness(bench: Bench, nodes: ClusterRack, measurements: Measurements): Promise<void> {
  const jobs = bench.quick ? 1000 : 10_000;
  bench.workplace.say(`mexec, ${jobs} jobs with their output and exit status verified`);
  const job = "echo out $1; echo err $1 >&2; exit $(($1 % 200))";
  const one = `o=$("$mexec" -N -n n002,n003 sh -c '${job}' job $1 2>err.$1); s=$?; e=$(cat err.$1); rm err.$1
[ "$o" = "out $1" ] && [ "$e" = "err $1" ] && [ $s = $(($1 % 200)) ] && echo exact; :`;
  const { file, env } = nodes.command(home, "mexec");
  const words = [
    networkOf(nodes, home),
    "bash",
    "-c",
    `seq ${jobs} | xargs -P ${atOnce} -n 1 bash -c "$one" one`,
  ];
  const { stdout } = await execa("nsenter", words, {
    cwd: nodes.shared,
    env: { ...env, mexec: file, one },
    extendEnv: false,
  });
  const exact = stdout.split("\n").filter((line) => line === "exact").length;
  measurements.addWithGoal(
    `of ${jobs} jobs, exact in status, output and errors`,
    "% whole",
    (exact / jobs) * 100,
    100,
  );
  const left = (await nodes.run(home, "mps", ["-a", "--json"])).stdout;
  measurements.addWithGoal("jobs left after them", "orphans", (JSON.parse(left) as unknown[]).length, 0);
}

/** Of the home's agent when there is nothing to do. Its mexecd is apart. */
async function measureIdle(bench: Bench, nodes: ClusterRack, measurements: Measurements): Promise<void> {
  bench.workplace.say("mexec, idle agents");
  const agents = (await processesOf(nodes, home)).filter((pid) => commandOf(pid).includes("cluster-driver"));
  const spent = (): number => agents.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0);
  const seconds = bench.quick ? 10 : 60;
  // In its first minute it measures the processor's speed, and V8 compiles.
  await sleep(bench.quick ? 30_000 : 90_000);
  const before = spent();
  await sleep(seconds * 1000);
  measurements.addWithGoal("an idle agent", "% of a core", ((spent() - before) * 100) / seconds, 0.5);
  const megabytes = agents.reduce((sum, pid) => sum + anonymousMegabytes(pid), 0);
  measurements.add("an idle agent, anonymous memory", ours, "MB", megabytes);
}

const commandOf = (pid: string): string => readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");

function cpuSecondsOf(pid: string): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

function anonymousMegabytes(pid: string): number {
  const kibibytes = /^RssAnon:\s+(?<size>\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))
    ?.groups?.["size"];
  return (Number(kibibytes) * 1024) / 1e6;
}

/** The agent and the mexecd of a machine: what there is in its network before a client is started. */
async function processesOf(nodes: ClusterRack, id: number): Promise<string[]> {
  const { stdout: network } = await execa("nsenter", [networkOf(nodes, id), "readlink", "/proc/self/ns/net"]);
  return readdirSync("/proc").filter((name) => /^\d+$/.test(name) && networkIs(name, network));
}

function networkIs(pid: string, network: string): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) === network;
  } catch {
    return false;
  }
}
