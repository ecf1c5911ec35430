import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { type SshNode, startSsh } from "./ssh-node.ts";

const rivalName = "GNU parallel, ssh";
/** GNU parallel gets as many tasks at once as mexec uses for short tasks. */
const tasksPerCore = 2;
/** This is below the limit of the SSH server for one connection. */
const maxSessions = 48;

type Scene = { bench: Bench; nodes: ClusterRack; measurements: Measurements };
/** `command` runs the file `list`. `results` returns the output of all tasks. */
type Runner = { command: readonly string[]; results: string };

/** `mexec --list` beside GNU parallel, on three agents in network namespaces that share this machine's processors. */
export async function listSuite(bench: Bench): Promise<Row[]> {
  const nodes = await createClusterRack(3);
  const scene: Scene = { bench, nodes, measurements: new Measurements() };
  const servers: SshNode[] = [];
  try {
    for (const { id } of nodes.membership.members) nodes.start(id);
    for (const { id } of nodes.membership.members) await nodes.knows(id, "1:alive 2:alive 3:alive");
    const parallel = await startParallel(scene, servers).catch((error: unknown) =>
      scene.measurements.fail(rivalName, error),
    );
    await measure(scene, mexec(nodes), 200);
    for (let round = 1; round <= (bench.rounds ?? (bench.quick ? 1 : 3)); round += 1) {
      bench.workplace.say(`list, round ${round}`);
      await measureRound(scene, parallel ?? undefined);
    }
    return scene.measurements.rows("list");
  } finally {
    for (const server of servers) await server.stop();
    await nodes.dispose();
  }
}

async function measureRound(scene: Scene, parallel: Runner | undefined): Promise<void> {
  const { bench, nodes, measurements } = scene;
  const count = bench.quick ? 300 : 10_000;
  const name = `${count} short tasks on two other nodes`;
  const { seconds } = await measure(scene, mexec(nodes, "--nodes", "n002,n003"), count);
  measurements.add(name, ours, "jobs/s", count / seconds);
  if (parallel !== undefined) {
    const theirs = await measure(scene, parallel, count);
    measurements.add(name, rivalName, "jobs/s", count / theirs.seconds);
    measurements.add(name, goal, "jobs/s", (5 * count) / theirs.seconds);
  }
  // Without --nodes, the home node takes part, and the paths of each task are compared with its node.
  const short = await measure(scene, mexec(nodes), count);
  const long = await measure(scene, mexec(nodes), 10 * count);
  measurements.add(`${count} short tasks on any machine`, ours, "jobs/s", count / short.seconds);
  // In linear time, the long list has the rate of the short one.
  measurements.addWithGoal(
    `${10 * count} short tasks on any machine`,
    "jobs/s",
    (10 * count) / long.seconds,
    count / short.seconds,
  );
  measurements.addWithGoal(`${10 * count} short tasks, peak memory of mexec`, "MB", long.megabytes, 100);
}

function mexec(nodes: ClusterRack, ...options: string[]): Runner {
  return {
    command: [nodes.command(1, "mexec").file, "--list", "list", ...options],
    results: "find list.mexec/logs -name '*.log' -exec cat {} +",
  };
}

/** The rival reuses open connections and can resume. It writes one file for all output, which is faster than a log for each task. */
async function startParallel({ bench, nodes }: Scene, servers: SshNode[]): Promise<Runner> {
  const [sshd, parallel] = [await bench.rivals.get("sshd"), await bench.rivals.get("parallel")];
  const view = await nodes.view(1);
  const logins: string[] = [];
  for (const { id, name, address, cores = 1 } of view.filter((member) => member.id !== 1)) {
    const directory = join(nodes.place, `ssh-${name}`);
    const server = await startSsh(sshd, {
      directory,
      home: networkOf(nodes, 1),
      node: networkOf(nodes, id),
      address,
    });
    servers.push(server);
    logins.push(`${Math.min(tasksPerCore * cores, maxSessions)}/${server.prefix}`);
  }
  const file = join(nodes.place, "logins");
  writeFileSync(file, `${logins.join("\n")}\n`);
  const options = [
    "--plain",
    "--sshloginfile",
    file,
    "--joblog",
    "joblog",
    "--resume-failed",
    "--arg-file",
    "list",
  ];
  return { command: [...parallel.command, ...options], results: "cat output" };
}

/** Runs a new list on the first member, and checks the output of every task. */
async function measure(
  { bench, nodes }: Scene,
  runner: Runner,
  count: number,
): Promise<{ seconds: number; megabytes: number }> {
  const cwd = mkdtempSync(join(nodes.shared, "list-"));
  const results = Array.from({ length: count }, (_, index) => `result ${index}`);
  writeFileSync(join(cwd, "list"), results.map((result) => `echo ${result}\n`).join(""));
  const time = [...(await bench.rivals.get("time")).command, "--format=%e %M", "--output=usage"];
  await execa("nsenter", [networkOf(nodes, 1), ...time, ...runner.command], {
    cwd,
    env: { ...nodes.command(1, "mexec").env, HOME: cwd, SHELL: "/bin/sh" },
    extendEnv: false,
    stdin: "ignore",
    stdout: { file: join(cwd, "output") },
  });
  const found = new Set((await execa("sh", ["-c", runner.results], { cwd })).stdout.split("\n"));
  const missing = results.filter((result) => !found.has(result)).length;
  if (missing > 0) throw new Error(`the output of ${missing} of ${count} tasks is missing`);
  const [seconds = Number.NaN, kibibytes = Number.NaN] = readFileSync(join(cwd, "usage"), "utf8")
    .split(" ")
    .map(Number);
  rmSync(cwd, { recursive: true });
  return { seconds, megabytes: (kibibytes * 1024) / 1e6 };
}

function networkOf(nodes: ClusterRack, id: number): string {
  return `--net=/run/netns/${nodes.rack.client(`n00${id}`).namespace}`;
}
