import { readFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { sum } from "../../common/sum.ts";
import { imageFiles, layRoot, writeTree } from "../support/node-root.ts";
import { checkOut } from "../support/release-checkout.ts";
import { until } from "../support/until.ts";
import { sleepsOf, wakeUpsBetween } from "../support/wake-ups.ts";
import { firstNodeMac, type Head, prepareHead, thisCheckout } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { cpuTicksOf, network, pause, type Workplace } from "./workplace.ts";

const release = { commit: "b8c5a617", name: "release 0.4.0" };
const nodes = 8;

/** The head gives agents the same member list for a blocked node as for a Slurm node, so the suite needs no Slurm. */
const cases = [
  { name: "an idle Slurm node", command: "block" },
  { name: "an idle node that takes mexec jobs", command: "unblock" },
] as const;

/** In its first minute, an agent measures the CPU's speed several times, and V8 compiles its code. */
const warmUpMs = 75_000;

/** The agents have the changed member list and have connected to each other after this time. */
const settleMs = 20_000;

type Agent = AsyncDisposable & { pid: number };

/** Counts the wake-ups of all threads of idle agents and their mexecd, beside those of the last release. Each has its own head. */
export async function quietSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const checkout = bench.workplace.scratch("release");
  await measure(bench, { name: ours, checkout: thisCheckout }, measurements);
  await checkOut(release.commit, checkout)
    .then(() => measure(bench, { name: release.name, checkout }, measurements))
    .catch((error: unknown) => measurements.fail(release.name, error));
  measurements.add(`${cases[0].name}, wake-ups`, goal, "wake-ups/s", 3);
  return measurements.rows("quiet");
}

async function measure(
  { workplace, quick, rounds = quick ? 1 : 3 }: Bench,
  subject: { name: string; checkout: string },
  measurements: Measurements,
): Promise<void> {
  // The agents share one namespace, so their requests do not come from their own addresses.
  const settings = { headAgent: true, nfsBackend: "none", boot: { concurrent: nodes } } as const;
  const head = await prepareHead(workplace, nodes, settings, undefined, subject.checkout);
  await head.writeSyntheticImage({ bytes: 4096, tls: false });
  await using stack = new AsyncDisposableStack();
  const running = await head.start();
  stack.defer(() => running.stop());
  await head.provision(cases[0].command, "all");
  const agents: Agent[] = [];
  for (let index = 0; index < nodes; index += 1)
    agents.push(stack.use(await startAgent(workplace, head, index)));
  await until("all nodes are up", () => areAllUp(head));
  await pause(warmUpMs - settleMs);
  for (const { name, command } of cases) {
    await head.provision(command, "all");
    await pause(settleMs);
    for (let round = 0; round < rounds; round += 1) {
      const { wakeUps, corePercent } = await observe(agents, quick ? 30 : 60);
      const threads = [...wakeUps].map(([thread, rate]) => `${thread} ${rate.toFixed(2)}`).join(", ");
      workplace.say(`quiet, ${subject.name}, ${name}: ${threads}`);
      measurements.add(`${name}, wake-ups`, subject.name, "wake-ups/s", sum([...wakeUps.values()]));
      measurements.add(`${name}, the agent's CPU`, subject.name, "% of a core", corePercent);
    }
    if (!(await areAllUp(head))) throw new Error("a node was lost during the measurement");
  }
}

async function areAllUp(head: Head): Promise<boolean> {
  return (await head.provision("list-nodes")).match(/ up /g)?.length === nodes;
}

/** Returns the means over the agents: the wake-ups per second by thread name, and the CPU use. */
async function observe(
  agents: readonly Agent[],
  seconds: number,
): Promise<{ wakeUps: Map<string, number>; corePercent: number }> {
  const read = (): { sleeps: Map<string, number>; ticks: number; atMs: number } => ({
    sleeps: new Map(agents.flatMap(({ pid }) => [...sleepsOf(pid)])),
    ticks: sum(agents.map(({ pid }) => cpuTicksOf(readFileSync(`/proc/${pid}/stat`, "latin1")))),
    atMs: performance.now(),
  });
  const before = read();
  await pause(seconds * 1000);
  const after = read();
  const agentSeconds = (agents.length * (after.atMs - before.atMs)) / 1000;
  const counts = [...wakeUpsBetween(before.sleeps, after.sleeps)];
  return {
    wakeUps: new Map(counts.map(([thread, count]) => [thread, count / agentSeconds])),
    corePercent: (after.ticks - before.ticks) / agentSeconds,
  };
}

/** Fetches a node's overlay as a loader does, and runs the agent and the native program that it contains. */
async function startAgent({ rack, scratch }: Workplace, head: Head, index: number): Promise<Agent> {
  const host = rack.client("load");
  const address = network.firstNode.replace(/\d+$/, (last) => String(Number(last) + index));
  await rack.exec(host, ["ip", "address", "replace", `${address}/32`, "dev", host.device]);
  const mac = (firstNodeMac + index).toString(16).match(/../g)?.join("-");
  const script = await rack.exec(host, [
    "curl",
    "-fsS",
    `http://${network.head}:8080/boot/${mac}/script.ipxe`,
  ]);
  const directory = scratch("node");
  const [overlay, root] = [join(directory, "overlay"), join(directory, "root")];
  const url = /http\S+\/overlay/.exec(script.stdout)?.[0] ?? "";
  // The first overlay waits until the head has compiled the native program.
  await rack.exec(host, ["curl", "-fsS", "-o", overlay, url], { timeout: 600_000 });
  const image = join(head.directory, "image");
  writeTree(image, imageFiles);
  layRoot(root, image, readFileSync(overlay));
  const launcher = `mount -t overlay -o "lowerdir=$1/usr/lib:/usr/lib" none /usr/lib
exec "$2" "$1/usr/lib/provision/agent.mjs" "$1/etc/provision/agent.json" "$1/run/provision" "$1"`;
  // `ip netns exec` would hide the control groups, which mexecd needs.
  const enter = [`--net=/run/netns/${host.namespace}`, "unshare", "--mount"];
  const argv = [...enter, "sh", "-ec", launcher, "sh", root, process.execPath];
  const child = execa("nsenter", argv, { reject: false, stdio: "ignore" });
  return {
    pid: child.pid ?? Number.NaN,
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGTERM");
      await child;
    },
  };
}
