import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { FrontendRack, headAddress } from "../support/frontend/frontend-rack.ts";
import { startLoad } from "../support/frontend/open-load.ts";
import { until } from "../support/general/until.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { WebNodes } from "./web-nodes.ts";
import { pause } from "./workplace.ts";

const nodes = ["n1", "n2", "n3", "n4", "n5", "n6"];

/** Each node's share of a core. The rest of the two cores runs HAProxy, the head, the agents and the load generator. */
const share = 0.2;

/** CPU time of a request; exponentially distributed. */
const meanWorkUs = 4000;

const batchNodes = 2;
const batchMovesEveryMs = 20_000;
const warmUpMs = 4000;
const withoutReuse = "leastconn-without-reuse";
const ports = { [ours]: 80, leastconn: 81, [withoutReuse]: 82 };

/** `load`: the share that requests need of the CPU time that web servers can get. On a node with batch work, that is half. */
type Case = { name: string; load: number; batch: boolean; seconds: number };

const cases: readonly Case[] = [
  { name: "15 % load, batch work moving between nodes", load: 0.15, batch: true, seconds: 40 },
  { name: "35 % load, batch work moving between nodes", load: 0.35, batch: true, seconds: 40 },
  { name: "35 % load, no batch work", load: 0.35, batch: false, seconds: 20 },
  { name: "85 % load, batch work moving between nodes", load: 0.85, batch: true, seconds: 20 },
];

type Scene = { bench: Bench; rack: FrontendRack; web: WebNodes; measurements: Measurements };

/** A service of the head against the same HAProxy with fixed weights, in front of the same nodes. */
export async function frontendSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const rack = await FrontendRack.start(nodes.length);
  const web = new WebNodes(rack);
  const scene = { bench, rack, web, measurements };
  try {
    await web.start(nodes, share);
    await rack.run("add-service", "web", "--nodes", "@web", "--port", "8080", "--listen", ":80");
    await startRivals(rack);
    await until("gossip has every load", async () =>
      (await rack.service()).backends.every(({ batchLoad }) => batchLoad !== undefined),
    );
    for (let round = 1; round <= (bench.quick ? 1 : 3); round += 1)
      for (const each of cases)
        for (const server of Object.keys(ports)) await measure(scene, each, server, round);
    await measureChanges(scene);
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    await web.dispose();
    await rack.dispose();
  }
  return measurements.rows("frontend");
}

async function startRivals(rack: FrontendRack): Promise<void> {
  const servers = nodes.map((node, at) => `  server ${node} 10.77.0.${at + 11}:8080 check`);
  const proxies = (["leastconn", withoutReuse] as const).flatMap((rival) => [
    `listen ${rival}\n  bind :${ports[rival]}\n  balance leastconn`,
    ...(rival === withoutReuse ? ["  option http-server-close"] : []),
    ...servers,
  ]);
  const timeouts = ["connect", "client", "server"].map((kind) => `  timeout ${kind} 60s`);
  const file = join(rack.directory, "rivals.cfg");
  const lines = ["global\n  maxconn 6000", "defaults\n  mode http", ...timeouts, ...proxies, ""];
  writeFileSync(file, lines.join("\n"));
  void rack.spawn([...rack.inside(rack.rack.head), "haproxy", "-q", "-f", file]);
  const url = `http://${headAddress}:${ports[withoutReuse]}/`;
  await until("the rivals serve", async () => (await rack.curl("client", url)) === "ok");
}

/** The round is the seed, so all servers get the same requests at the same times. */
async function measure(scene: Scene, { name, ...shape }: Case, server: string, round: number): Promise<void> {
  const { bench, rack, web, measurements } = scene;
  const capacity = (nodes.length - (shape.batch ? batchNodes / 2 : 0)) * share;
  const perSecond = (shape.load * capacity * 1e6) / meanWorkUs;
  const batchOn = (turn: number): string[] => {
    const first = (batchNodes * turn) % nodes.length;
    return shape.batch ? nodes.slice(first, first + batchNodes) : [];
  };
  await web.setBatch(batchOn(0));
  const { result } = startLoad(rack.inside("client"), {
    url: `http://${headAddress}:${ports[server as keyof typeof ports]}/`,
    perSecond,
    requests: Math.round(perSecond * (shape.seconds + warmUpMs / 1000)),
    meanWorkUs,
    warmUpMs,
    seed: round * 1_000_003,
  });
  // Each move is in the middle of its period, so the measured time has exactly one move per period.
  await pause(warmUpMs + batchMovesEveryMs / 2);
  for (let turn = 1; turn <= (shape.seconds * 1000) / batchMovesEveryMs; turn += 1) {
    if (turn > 1) await pause(batchMovesEveryMs);
    await web.setBatch(batchOn(turn));
  }
  const { p50Ms, p99Ms, failures } = await result;
  await web.setBatch([]);
  bench.workplace.say(
    `frontend, round ${round}, ${name}: ${server}: p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms`,
  );
  if (failures.length > 0) measurements.fail(server, `${failures.length} requests failed`, name);
  measurements.add(`${name}, p99`, server, "ms", p99Ms);
}

/** Counts failed requests while one node is drained and another is removed from the inventory and added again, over and over. */
async function measureChanges({ bench, rack, measurements }: Scene): Promise<void> {
  const requests = 100_000;
  const { result } = startLoad(rack.inside("client"), {
    url: `http://${headAddress}/`,
    perSecond: 2000,
    requests,
    maxOpen: 200,
  });
  const changes = [
    ["drain", "n1", "--no-wait"],
    ["remove-node", "n6"],
    ["undrain", "n1"],
    ["add-node", "n6", "--mac", "52:54:00:77:00:06", "--ip", "10.77.0.16", "--group", "web"],
  ];
  let made = 0;
  while ((await Promise.race([result, pause(1000)])) === undefined)
    await rack.run(...(changes[made++ % changes.length] ?? []));
  const { failures } = await result;
  bench.workplace.say(`frontend, ${made} changes: ${failures.length} of ${requests} requests failed`);
  const name = "100,000 requests while nodes are added, drained and removed";
  measurements.addWithGoal(name, "failures", failures.length, 0);
}
