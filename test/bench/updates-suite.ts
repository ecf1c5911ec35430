import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ResultPromise } from "execa";
import { startUpdateAgents } from "./agent-drivers.ts";
import { firstPoolMac, type Head, nodeRange, prepareHead } from "./head.ts";
import { loadDhcp } from "./loads.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { network, pause, type RunningServer } from "./workplace.ts";

const agents = 1000;
const name = "1,000 agents";

/** Warewulf's client polls every 60 s by default, so no rival is run. */
export async function updatesSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  try {
    const head = await prepareHead(bench.workplace, agents + 1, {
      accounts: true,
      nfsBackend: "none",
      boot: { concurrent: 100_000 },
    });
    const running = await head.start();
    try {
      await measure(bench, { head, running }, measurements);
    } finally {
      await running.stop();
    }
  } catch (error) {
    measurements.fail(ours, error, name);
  }
  return measurements.rows("updates");
}

type Scene = { head: Head; running: RunningServer };

async function measure(bench: Bench, scene: Scene, measurements: Measurements): Promise<void> {
  const { workplace, quick } = bench;
  const { head, running } = scene;
  head.writeSyntheticImage();
  workplace.say(`updates, booting ${name}`);
  const client = workplace.rack.client("load");
  await using driver = await startUpdateAgents(workplace, head, agents);
  const { roots } = driver;
  let real: ResultPromise | undefined;
  try {
    await routeGossip(bench);
    const files = ["usr/lib/provision/agent.mjs", "etc/provision/agent.json", "run/provision", ""];
    real = workplace.rack.spawn(client, [
      process.execPath,
      ...files.map((file) => join(roots, "real", file)),
    ]);
    await pause(4000);
    const change = async (what: string, command: string[], expected: string): Promise<void> => {
      workplace.say(`updates, ${what}`);
      const load = { mode: "open", pace: 200, seconds: 10, firstMac: firstPoolMac, clients: 2000 } as const;
      const dhcp = loadDhcp(workplace, running, bench.loads, load);
      await head.provision(...command);
      const changedAtMs = Date.now();
      const cpuBefore = await running.cpuSeconds();
      driver.send(expected);
      const seconds = (Number(await driver.nextLine()) - changedAtMs) / 1000;
      measurements.add(
        `${name}, CPU time of the head for ${what}`,
        ours,
        "s",
        (await running.cpuSeconds()) - cpuBefore,
      );
      const { started, finished, p99Ms } = await dhcp;
      measurements.addWithGoal(`${name}, ${what} reaches all`, "s", seconds, 10);
      measurements.addWithGoal(`${name}, DHCP during ${what}`, "% answered", (finished / started) * 100, 100);
      measurements.add(`${name}, DHCP during ${what}, p99`, ours, "ms", p99Ms);
    };
    for (let round = 1; round <= (quick ? 1 : 3); round += 1) {
      const file = join(head.directory, "motd");
      writeFileSync(file, `round-${round}\n`.repeat(500));
      await change(
        "a changed file",
        ["set-group", "compute", "--setting", `files./etc/motd.content=@${file}`],
        `/etc/motd round-${round}`,
      );
      const added = agents + 1 + round;
      await change(
        "a new host",
        ["add-node", ...nodeRange(added, 1)],
        `/etc/hosts n${String(added).padStart(6, "0")}`,
      );
    }
    driver.kill();
    workplace.say("updates, an idle agent");
    await pause(quick ? 40_000 : 90_000);
    if (!readFileSync(join(roots, "real/etc/motd"), "utf8").startsWith("round"))
      throw new Error("the real agent was not updated");
    const status = readFileSync(`/proc/${real.pid}/status`, "utf8");
    const kibibytes = Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]);
    measurements.add("an idle agent among 1,000, anonymous memory", ours, "MB", (kibibytes * 1024) / 1e6);
  } finally {
    real?.kill("SIGKILL");
  }
}

/** Gives the real agent its address, and routes its gossip to the head's namespace, which drops it. */
async function routeGossip({ workplace: { rack } }: Bench): Promise<void> {
  const client = rack.client("load");
  const address = nodeRange(agents + 1, 1)
    .at(-1)
    ?.replace("+", "");
  await rack.exec(client, ["ip", "address", "add", `${address}/32`, "dev", client.device]);
  await rack.exec(client, ["ip", "route", "add", "10.66.0.0/16", "via", network.head]);
}
