/** The first process of the sandbox: sets up the network, runs the steps of a job and writes the outcome. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { parse } from "yaml";
import { listCommands, listConfigurationKeys } from "../describe-interface.ts";
import { type Action, type Interface, isObject, type Json, setupSuite, type Step } from "../fixtures.ts";
import { clockStartingAt, realNow } from "./clock.ts";
import { exchange } from "./dhcp.ts";
import { boot, readResponse, sendAsNode, sendToSocket } from "./http.ts";
import { configFile, headAddress, relayAddress, root } from "./layout.ts";
import { effectsOf, normalize, observeOutput, readInventory } from "./observe.ts";
import { runCli, runProgram, startHead, stopHead } from "./programs.ts";
import type { Job, Outcome } from "./run.ts";

if (process.pid !== 1) throw new Error("the driver must be started by runInSandbox");

const [jobFile = "", outcomeFile = ""] = process.argv.slice(2);
const job = JSON.parse(readFileSync(jobFile, "utf8")) as Job;
const { checkout } = job;
const routesFile = "/run/routes";
let variables: Record<string, string> = {};

/** The driver's namespace plays the nodes and the relay. A veth pair connects it to the head's namespace. */
function createSandbox(): void {
  const script = `
    mount -t tmpfs -o mode=755,size=20g none /run
    mount -t sysfs none /sys
    mkdir -p ${root}/state /run/tmp
    echo head >/proc/sys/kernel/hostname
    ip netns add head
    ip link add eth0 type veth peer name eth0 netns head
    for host in 2 11 12 13 200; do ip address add 10.77.0.$host/24 dev eth0; done
    ip address add ${relayAddress}/24 dev eth0
    ip link set lo up
    ip link set eth0 up
    ip route add default dev eth0
    ip -n head address add ${headAddress}/24 brd + dev eth0
    ip -n head address add fd77::1/64 dev eth0 nodad
    ip -n head address add fe80::1/64 dev eth0 nodad
    ip -n head link set lo up
    ip -n head link set eth0 up
    ip -n head route add 10.77.2.0/24 via 10.77.0.2`;
  execFileSync("sh", ["-ec", script]);
  process.chdir(root);
  Object.assign(process.env, {
    TMPDIR: "/run/tmp",
    PROVISION_CONFIG: configFile,
    PROVISION_AGENT_SOCKET: `${root}/run/agent.sock`,
  });
}

/** Deletes everything except the compiled mexec, which takes seconds to build. */
function clearFiles(): void {
  const files = [...readdirSync("."), ...readdirSync("state").map((name) => `state/${name}`)];
  for (const file of files) {
    if (file !== "state" && file !== "state/native") rmSync(file, { recursive: true });
  }
}

/** The last accepted report from each address. */
const lastReports = new Map<string, Action & { kind: "node" }>();

/** Announces the shutdown of a running node, as its agent does before a reboot. The slow clock would never time it out. */
async function shutDown(from: string): Promise<void> {
  const report = lastReports.get(from);
  if (report === undefined) return;
  lastReports.delete(from);
  const path = report.path.replace(/report$/, "phase");
  await readResponse(await sendAsNode({ ...report, path, body: { phase: "stopping" } }));
}

async function perform(action: Action): Promise<Record<string, Json>> {
  switch (action.kind) {
    case "cli":
      return observeOutput(await runCli(checkout, action.argv), action.argv);
    case "exec": {
      const output = await runProgram(checkout, action);
      return { ...observeOutput(output, action.argv), ...(action.output ? { stdout: output.stdout } : {}) };
    }
    case "api":
      return readResponse(await sendToSocket(action.method, action.path, action.body));
    case "stream": {
      const response = await sendToSocket("GET", action.path);
      await perform(action.trigger);
      for await (const line of createInterface({ input: response })) {
        if (!line.startsWith("data:")) continue;
        const type = response.headers["content-type"]?.split(";")[0] ?? "";
        response.on("error", () => undefined).destroy();
        return { status: response.statusCode ?? 0, type, json: JSON.parse(line.slice(5)) as Json };
      }
      throw new Error("the stream ended without an event");
    }
    case "node": {
      const response = await sendAsNode(action);
      if (action.path.endsWith("/report") && response.statusCode === 204)
        lastReports.set(action.from, action);
      return readResponse(response);
    }
    case "boot": {
      await shutDown(action.from);
      const result = await boot(action.from, action.mac);
      const read = (name: string): unknown =>
        JSON.parse(result.files.find(({ path }) => path.endsWith(`etc/provision/${name}`))?.text ?? "{}");
      variables[`${action.name}.token`] = (read("agent.json") as { token: string }).token;
      variables[`${action.name}.wipe`] = (read("storage.json") as { wipe?: { id: string } }).wipe?.id ?? "";
      return result;
    }
    case "dhcp":
      return { reply: await exchange(action) };
    case "write":
      for (const [file, text] of Object.entries(action.files)) {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, text);
      }
      return {};
    case "read":
      return {
        mode: (statSync(action.file).mode & 0o777).toString(8),
        yaml: parse(readFileSync(action.file, "utf8")) as Json,
      };
    case "wait":
      for (let attempt = 0; attempt < 600 && !existsSync(action.file); attempt += 1) await delay(100);
      return { exists: existsSync(action.file) };
    case "start":
      await startHead(checkout, action.argv);
      return {};
    case "stop":
      return { exit: await stopHead() };
  }
}

async function runStep(template: Step): Promise<Json> {
  const text = JSON.stringify(template);
  const step = JSON.parse(
    text.replaceAll(/{{([\w.]+)}}/g, (all, name: string) => variables[name] ?? all),
  ) as Step;
  try {
    const before = step.effects ? await readInventory() : undefined;
    const result = await perform(step);
    if (before !== undefined) result["effects"] = effectsOf(before, await readInventory());
    for (const [name, field] of Object.entries(step.save ?? {})) {
      variables[name] = (result["json"] as Record<string, string>)[field] ?? "";
    }
    return normalize(result);
  } catch (error) {
    return { error: String(error) };
  }
}

async function listInterface(): Promise<Interface> {
  const tools: Interface["tools"] = {};
  for (const tool of ["mon", "mexec", "mps", "mkill"]) {
    const { stdout } = await runProgram(checkout, { argv: [tool, "--help"] });
    const columns = stdout.match(/^ {2,6}-\S+(?:,? -\S+)*/gm) ?? [];
    tools[tool] = [...new Set(columns.flatMap((column) => column.match(/--?[a-z][\w-]*/gi) ?? []))];
  }
  return {
    commands: await listCommands(checkout),
    tools,
    routes: [...new Set(readFileSync(routesFile, "utf8").trim().split("\n"))].sort(),
    configurationKeys: await listConfigurationKeys(checkout, parse(readFileSync(configFile, "utf8")) as Json),
  };
}

createSandbox();
const outcome: Outcome = { results: {}, state: job.state ?? { savedAtMs: realNow(), variables: {} } };
if (job.state === undefined)
  Object.assign(process.env, { COMPAT_CHECKOUT: checkout, COMPAT_ROUTES: routesFile });

for (const [name, steps] of Object.entries(job.suites)) {
  clearFiles();
  lastReports.clear();
  const isSetup = name === setupSuite;
  if (!isSetup) execFileSync("tar", ["-xzf", job.archive]);
  variables = isSetup ? {} : { ...outcome.state.variables };
  process.env["COMPAT_CLOCK"] = clockStartingAt(outcome.state.savedAtMs + 1000);
  const results: Json[] = [];
  for (const step of steps) {
    const result = await runStep(step);
    results.push(result);
    // Without a head, each remaining step would only wait for its timeout.
    if (step.kind === "start" && isObject(result) && "error" in result) break;
  }
  outcome.results[name] = results;
  await stopHead();
  if (isSetup && job.state === undefined) {
    outcome.state = { savedAtMs: Date.now(), variables };
    outcome.interface = await listInterface();
    execFileSync("tar", [
      "-czf",
      job.archive,
      "--numeric-owner",
      "--exclude=./state/native",
      "--exclude=./state/loaders",
      "--exclude=./run",
      ".",
    ]);
  }
}
writeFileSync(outcomeFile, JSON.stringify(outcome));
process.exit(0);
