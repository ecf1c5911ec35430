// Sends the heaviest admin requests to a head in this process, and measures the longest pause of its event loop during each.
// Usage: node pauses-driver.ts NODES. Prints one line of JSON (`Pause`) for each request.
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { finished } from "node:stream/promises";
import { stringify } from "yaml";
import { createApi } from "../../../server/admin/api/server.ts";
import { parseConfig } from "../../../server/state/config/load.ts";
import { openCore } from "../../../server/wiring/core.ts";
import { silentLog } from "../../../server/base/lib/log.ts";

/** `delayMs` is the longest gap between timer ticks. `busyMs` is the most CPU time in one gap, which other processes do not inflate. */
export type Pause = { what: string; seconds: number; delayMs: number; busyMs: number };

const nodes = Number(process.argv[2]);
const directory = mkdtempSync(join(tmpdir(), "pauses-"));
const config = parseConfig(
  JSON.stringify({
    interface: "eth9",
    address: "10.0.0.1",
    subnet: "10.0.0.0/14",
    pool: "10.3.255.1-10.3.255.200",
    socket: join(directory, "api.sock"),
    stateDirectory: join(directory, "state"),
    imageStore: join(directory, "images"),
    sharedDirectory: join(directory, "shared"),
    templates: join(directory, "templates"),
  }),
  "provision.yaml",
);

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

async function measure(what: string, work: () => Promise<void>): Promise<void> {
  const startedMs = performance.now();
  let [lastMs, lastCpuMs, delayMs, busyMs] = [startedMs, cpuMs(), 0, 0];
  const tick = (): void => {
    const [nowMs, nowCpuMs] = [performance.now(), cpuMs()];
    [delayMs, busyMs] = [Math.max(delayMs, nowMs - lastMs), Math.max(busyMs, nowCpuMs - lastCpuMs)];
    [lastMs, lastCpuMs] = [nowMs, nowCpuMs];
  };
  const timer = setInterval(tick, 1);
  await work().finally(() => clearInterval(timer));
  tick();
  const [seconds, delay, busy] = [
    Math.round((lastMs - startedMs) / 100) / 10,
    Math.round(delayMs),
    Math.round(busyMs),
  ];
  process.stdout.write(
    `${JSON.stringify({ what, seconds, delayMs: delay, busyMs: busy } satisfies Pause)}\n`,
  );
}

/** Discards the response unparsed: a client's work must not count as the head's. */
function send(what: string, route: string, body?: object): Promise<void> {
  const [method, path] = route.split(" ");
  const bytes = Buffer.from(body === undefined ? "" : JSON.stringify(body));
  const headers = { "content-type": "application/json", "content-length": bytes.length };
  return measure(what, async () => {
    const sent = request({ socketPath: config.socket, method, path, headers, agent: false }).end(bytes);
    const [response] = await once(sent, "response");
    if (response.statusCode !== 200)
      throw new Error(`${what}: ${String(await once(response, "data")).slice(0, 500)}`);
    await finished(response.resume());
  });
}

/** Returns a cluster file in which each node has settings of its own. The MAC addresses count down, so that an export cannot fold them. */
function clusterText(): string {
  const entries = Array.from({ length: nodes }, (_, index) => {
    const mac = (0x02_00_00_ff_ff_ff - index).toString(16).padStart(12, "0").match(/../g)?.join(":");
    const host = `${index >> 7}.${(index & 127) + 1}`;
    const settings = {
      variables: { rack: `r${index >> 5}`, slot: String(index & 31) },
      bmc: { address: `172.16.${host}` },
      infiniband: { ib0: { addresses: [`172.17.${host}/16`] } },
    };
    return [`n${index + 1}`, { macs: [mac], groups: ["compute"], settings }] as const;
  });
  const compute = {
    settings: {
      files: { "/etc/peers": { template: "peers" }, "/etc/motd": { content: "Hello\n" } },
      disks: { local: { size: "4GB", count: 1 } },
      filesystems: { "/scratch": { on: { disk: "local" }, type: "ext4", size: "rest" } },
    },
  };
  return stringify(
    { version: 1, groups: { compute }, nodes: Object.fromEntries(entries) },
    { aliasDuplicateObjects: false },
  );
}

try {
  mkdirSync(join(directory, "templates"));
  writeFileSync(
    join(directory, "templates/peers.hbs"),
    "{{node.name}}\n{{#each nodes}}\n{{ip}} {{name}}\n{{/each}}\n",
  );
  const core = await openCore(config, { log: silentLog });
  const server = createApi(core.useCases, silentLog).listen(config.socket);
  await once(server, "listening");
  const range = `n[1-${nodes}]`;
  await send("add-node", "POST /api/v1/nodes", {
    range,
    macs: [{ start: "02:00:01:00:00:01" }],
    groups: ["compute"],
  });
  await send("apply", "POST /api/v1/cluster/apply", { text: clusterText(), file: "cluster.yaml" });
  await send("set-node", "PATCH /api/v1/nodes", { range: "@compute", kernelArguments: ["quiet"] });
  await send("set-group", "PATCH /api/v1/groups/compute", { settings: { variables: { site: "a" } } });
  await send("render", "GET /api/v1/nodes/n1/render");
  await send("doctor", "GET /api/v1/check");
  await send("status", "GET /api/v1/status");
  await send("list-nodes", "GET /api/v1/nodes?all=true");
  await send("metrics", "GET /metrics");
  await send("drain", "POST /api/v1/job-rules", { range, change: { kind: "drain", now: false } });
  await send("export", "GET /api/v1/cluster");
  await send("history", "GET /api/v1/history/2/files");
  await send("remove-node", `DELETE /api/v1/nodes?range=${range}`);
  await send("rollback", "POST /api/v1/cluster/rollback", { to: 3 });
  server.close();
  await core.close();
} finally {
  rmSync(directory, { recursive: true, force: true });
}
