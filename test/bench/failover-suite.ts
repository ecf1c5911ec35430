import { chmodSync, globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { clientAddress, createHeadPair, type HeadPair, lastLogLines } from "../support/standby/head-pair.ts";
import { createRack, type Rack } from "../support/network/netns.ts";
import { until } from "../support/general/until.ts";
import { firstPoolMac } from "./head.ts";
import type { DhcpResult } from "./loads.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { pause } from "./workplace.ts";

const nodes = 2000;
const crashCase = "crash of the active head, pause of";
const goals = { crashSeconds: 6, handoverSeconds: 2, clientsPerSecond: 1000 };

/** Measures a takeover and a handover between real heads, and Kea's takeover. All machines share this machine's cores and disk. */
export async function failoverSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const cleanups: (() => unknown)[] = [];
  const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) } as TestContext;
  try {
    const sharedDirectory = bench.workplace.scratch("shared");
    chmodSync(sharedDirectory, 0o755);
    const pair = await createHeadPair(context, { sharedDirectory });
    await measurePair(bench, pair, sharedDirectory, measurements).catch((error: unknown) => {
      bench.workplace.say(lastLogLines(pair.heads));
      measurements.fail(ours, error, "a round of failovers");
    });
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
  bench.workplace.say("failover: Kea, which takes over a minute");
  await keaPause(bench).then(
    (seconds) => measurements.add(`${crashCase} DHCP`, "Kea", "s", seconds),
    (error: unknown) => measurements.fail("Kea", error, `${crashCase} DHCP`),
  );
  return measurements.rows("failover");
}

async function measurePair(
  bench: Bench,
  pair: HeadPair,
  sharedDirectory: string,
  measurements: Measurements,
): Promise<void> {
  const { rack } = pair;
  const file = join(sharedDirectory, "file");
  writeFileSync(file, "the content");
  const { active: first } = await pair.ready();
  // Only nodes may use NFS.
  await first.call("POST", "/api/v1/nodes", { range: "client", ip: [clientAddress] });
  const range = {
    range: `n[1-${nodes}]`,
    macs: [{ start: "52:54:01:00:00:01" }],
    ip: { start: "10.77.1.1" },
  };
  await first.call("POST", "/api/v1/nodes", range);
  const client = new Client(rack, "10.77.0.1", { file, patienceMs: 30_000 });
  const rounds = bench.rounds ?? (bench.quick ? 1 : 5);
  for (let round = 1; round <= rounds; round++) {
    bench.workplace.say(`failover, round ${round} of ${rounds}`);
    const { active: crashed } = await pair.ready();
    for (const [service, seconds] of await client.pausesAfter(() => crashed.crash()))
      measurements.addWithGoal(`${crashCase} ${service}`, "s", seconds, goals.crashSeconds);
    await crashed.member.setLink("up");
    const { active } = await pair.ready();
    await until("a standby with all files", () =>
      active.call("POST", "/api/v1/heads/handover", { dryRun: true }).then(
        () => true,
        () => false,
      ),
    );
    const handOver = async (): Promise<void> => {
      const { exitCode, stderr } = await active.provision("head", "handover");
      if (exitCode !== 0) throw new Error(stderr);
    };
    for (const [service, seconds] of await client.pausesAfter(handOver))
      measurements.addWithGoal(`handover, pause of ${service}`, "s", seconds, goals.handoverSeconds);
  }
  await client.stop();
  for (let round = 0; round < rounds; round++) {
    const { active } = await pair.ready();
    const clients = 6000;
    const load = ["closed", 128, 10, (firstPoolMac + round * clients).toString(16), clients, 0, clients].map(
      String,
    );
    const { stdout } = await rack.exec(rack.client("client"), [
      bench.loads.dhcp,
      // The generator accepts replies only from this address, and a head replies from its own.
      active.member.membership.self.address,
      clientAddress,
      ...load,
    ]);
    const { finished, wholeSeconds, wrong } = JSON.parse(stdout) as DhcpResult;
    if (wrong > 0) throw new Error(`${wrong} DHCP replies were incorrect`);
    if (finished === 0) throw new Error("no DHCP client got an address");
    measurements.addWithGoal(
      "new DHCP clients with two heads",
      "exchanges/s",
      finished / wholeSeconds,
      goals.clientsPerSecond,
    );
  }
}

/** A client that uses DHCP, and NFS if it has a file, many times a second. */
class Client {
  /** The times of the responses, by service. */
  readonly #times: Map<string, number[]>;
  readonly #process;
  readonly #patienceMs: number;

  constructor(rack: Rack, server: string, { file, patienceMs }: { file?: string; patienceMs: number }) {
    this.#patienceMs = patienceMs;
    const argv = [
      process.execPath,
      join(import.meta.dirname, "failover-driver.ts"),
      clientAddress,
      server,
      file ?? [],
    ].flat();
    this.#times = new Map((file === undefined ? ["DHCP"] : ["DHCP", "NFS"]).map((service) => [service, []]));
    this.#process = rack.spawn(rack.client("client"), argv, { buffer: false, stderr: "inherit" });
    createInterface({ input: this.#process.stdout as NodeJS.ReadableStream }).on("line", (line) => {
      const [service = "", atMs] = line.split(" ");
      this.#times.get(service)?.push(Number(atMs));
    });
  }

  /** Returns the longest time without a response that the event causes, in seconds, for each service. */
  async pausesAfter(event: () => Promise<void>): Promise<[service: string, seconds: number][]> {
    // The active head first becomes etcd's leader, and the event falls on a random moment of the heads' timers.
    await pause(3000 + Math.random() * 1000);
    await this.responses();
    for (const times of this.#times.values()) times.splice(0, times.length - 1);
    await event();
    await pause(200);
    await this.responses();
    return [...this.#times].map(([service, times]) => [
      service,
      Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? atMs))) / 1000,
    ]);
  }

  /** Waits for a new response of every service. */
  async responses(): Promise<void> {
    const startMs = Date.now();
    for (const [service, times] of this.#times) {
      while ((times.at(-1) ?? 0) < startMs) {
        if (Date.now() - startMs > this.#patienceMs)
          throw new Error(`no ${service} response within ${this.#patienceMs / 1000} s`);
        await pause(20);
      }
    }
  }

  async stop(): Promise<void> {
    this.#process.kill();
    await this.#process;
  }
}

const keaServers = [
  { name: "primary", address: "10.77.0.2" },
  { name: "standby", address: "10.77.0.3" },
] as const;

/** Returns the seconds from the crash of Kea's primary server to the first lease from its standby. */
async function keaPause({ rivals, workplace }: Bench): Promise<number> {
  const { command, root } = await rivals.get("kea");
  const machines = [...keaServers, { name: "client", address: clientAddress }];
  const rack = await createRack({
    clients: machines.map(({ name, address }) => ({ name, address: `${address}/24` })),
  });
  try {
    const logs = { primary: "", standby: "" };
    const [primary] = keaServers.map(({ name, address }) => {
      const directory = workplace.scratch(`kea-${name}`);
      const [hooks = ""] = globSync(join(root, "usr/lib/*/kea/hooks"));
      writeFileSync(join(directory, "kea.json"), keaConfig(name, address, directory, hooks));
      const places = ["KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR", "KEA_DHCP_DATA_DIR"].map((key) => [
        key,
        directory,
      ]);
      const env = { ...Object.fromEntries(places), KEA_HOOKS_PATH: hooks };
      const server = rack.spawn(rack.client(name), [...command, "-c", join(directory, "kea.json")], {
        env,
        buffer: false,
      });
      for (const stream of [server.stdout, server.stderr])
        stream?.on("data", (chunk) => (logs[name] += chunk));
      return server;
    });
    for (
      let waitedMs = 0;
      !Object.values(logs).every((log) => log.includes("to HOT-STANDBY"));
      waitedMs += 200
    ) {
      if (waitedMs > 120_000)
        throw new Error(`Kea's servers did not pair: ${logs.standby.trim().split("\n").at(-1)}`);
      await pause(200);
    }
    // A relay sends each request to both servers. The standby ignores them until it has taken over.
    const client = new Client(rack, keaServers[1].address, { patienceMs: 120_000 });
    await pause(5000);
    await rack.exec(rack.head, ["ip", "link", "set", "br0p0", "down"]);
    primary?.kill("SIGKILL");
    const crashedAtMs = Date.now();
    await client.responses();
    return (Date.now() - crashedAtMs) / 1000;
  } finally {
    await rack.dispose();
  }
}

/** Returns the configuration of a hot-standby pair with Kea's default timers. */
function keaConfig(name: string, address: string, directory: string, hooks: string): string {
  const pair = {
    "this-server-name": name,
    mode: "hot-standby",
    // With its own listener, the hook needs no control agent.
    "multi-threading": { "enable-multi-threading": true, "http-dedicated-listener": true },
    peers: keaServers.map((peer) => ({
      name: peer.name,
      role: peer.name,
      url: `http://${peer.address}:8001/`,
    })),
  };
  return JSON.stringify({
    Dhcp4: {
      "interfaces-config": { interfaces: [`eth0/${address}`], "dhcp-socket-type": "udp" },
      "lease-database": { type: "memfile", name: join(directory, "leases.csv"), "lfc-interval": 0 },
      "multi-threading": { "enable-multi-threading": true },
      "hooks-libraries": [
        { library: join(hooks, "libdhcp_lease_cmds.so") },
        { library: join(hooks, "libdhcp_ha.so"), parameters: { "high-availability": [pair] } },
      ],
      subnet4: [{ id: 1, subnet: "10.77.0.0/24", pools: [{ pool: "10.77.0.100 - 10.77.0.250" }] }],
      loggers: [{ name: "kea-dhcp4", severity: "INFO", output_options: [{ output: "stderr" }] }],
    },
  });
}
