import assert from "node:assert/strict";
import { createHash, generateKeyPairSync, randomBytes, X509Certificate } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import type { Locator } from "playwright-core";
import { orUndefined } from "../../common/errors.ts";
import type { CertificateResponse, Membership } from "../../common/membership.ts";
import { readIdentity } from "../../agent/lib/certificates.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { writeSyntheticImage } from "../../server/features/test-beds/simulate/synthetic-image.ts";
import type { ClusterFile } from "../support/cluster/cluster-driver.ts";
import { launchBrowser, openPage, screenshot } from "../support/head/browser.ts";
import { createHeadProcess, type HeadProcess } from "../support/head/head-process.ts";
import { listFromHead } from "../support/head/head-socket.ts";
import { createRack, type Rack } from "../support/network/netns.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { jobReport } from "../support/jobs/job-report.ts";
import { startWaitingWork } from "../support/jobs/waiting-work.ts";
import { bootWithCurl, type CurlBoot } from "../support/netboot/node-requests.ts";

/** A real head with its agent, and a node whose agent is certified by it. Needs root, cgroup v2 and a C compiler. */
let rack: Rack;
let head: HeadProcess;
let place: string;
let node: ({ kill: (signal: NodeJS.Signals) => boolean } & Promise<unknown>) | undefined;
let boot: CurlBoot;
let secret = "";
let publicKey = "";
const scripts = join(import.meta.dirname, "../../scripts");

const networkOf = (name: string): string => `--net=/run/netns/${rack.client(name).namespace}`;
const freshKey = () => generateKeyPairSync("ec", { namedCurve: "prime256v1" });

/** As curl on that machine gets it. */
async function fetchFrom(client: string, ...words: string[]) {
  const argv = [networkOf(client), "curl", "-sS", "-m", "30", "-w", "\n%{http_code}"];
  const { stdout } = await execa("nsenter", [...argv, ...words], { encoding: "latin1" });
  const end = stdout.lastIndexOf("\n");
  return { text: stdout.slice(0, end), status: Number(stdout.slice(end + 1)) };
}

const ask = (client: string, path: string, bearer: string | undefined, body?: object) =>
  fetchFrom(client, ...boot.request(path, bearer ?? "", body));

/** One of the cluster's commands on the head. */
async function run(name: string, ...argv: string[]) {
  const env = { PATH: process.env["PATH"] ?? "", PROVISION_AGENT_SOCKET: join(place, "agent.sock") };
  const { stdout, stderr, exitCode } = await execa(join(scripts, name), argv, {
    env,
    extendEnv: false,
    reject: false,
    timeout: scaled(60_000),
  });
  return { stdout, stderr, exitCode };
}

const shell = (script: string) =>
  execa("sh", ["-c", script], {
    env: { PATH: `${scripts}:/usr/bin:/bin`, PROVISION_AGENT_SOCKET: join(place, "agent.sock") },
    extendEnv: false,
    reject: false,
  });

async function agentStatus(): Promise<StatusResponse["parts"][number] | undefined> {
  const { parts } = JSON.parse((await head.provision("status", "--json")).stdout) as StatusResponse;
  return parts.find(({ name }) => name === "agent");
}

async function until(what: string, done: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + scaled(40_000);
  while (!(await done())) {
    if (performance.now() > deadline) throw new Error(`${what} does not come about\n${head.said()}`);
    await sleep(100);
  }
}

/** Processes of the head's agent: the agent itself, and mexecd. */
function agentProcesses(): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .filter((name) => {
      try {
        const words = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
        const ours = words.some((word) => word.startsWith(place));
        return ours && words.includes(join(place, "agent.sock"));
      } catch {
        return false;
      }
    })
    .map(Number);
}

/** Returns true if a process with this last argument waits for data on a Unix socket. */
function isReading(argument: string): boolean {
  const read = (pid: string, name: string) =>
    orUndefined(() => readFileSync(`/proc/${pid}/${name}`, "utf8")) ?? "";
  return readdirSync("/proc").some(
    (pid) => read(pid, "cmdline").endsWith(`\0${argument}\0`) && read(pid, "wchan").startsWith("unix_stream"),
  );
}

const knows = async (name: string): Promise<boolean> => {
  const { stdout } = await run("mon", "--once", "--json");
  if (!stdout.startsWith("{")) return false;
  const { members } = JSON.parse(stdout) as { members: { name: string; state?: string }[] };
  return members.some((member) => member.name === name && member.state === "alive");
};

async function bootNode(): Promise<void> {
  const mac = rack.client("a").mac.replaceAll(":", "-");
  let script = "";
  // A node that has just sent a report gets no new boot for some seconds.
  await until("the boot script", async () => {
    script = (await fetchFrom("a", `http://10.77.0.1:8080/boot/${mac}/script.ipxe`)).text;
    return script.includes("/overlay");
  });
  const curl = (...args: string[]) => rack.exec(rack.client("a"), ["curl", "-sS", ...args]);
  boot = await bootWithCurl(curl, script, join(place, "overlay"));
  secret = randomBytes(32).toString("hex");
  const credentialDigest = createHash("sha256").update(secret).digest("hex");
  assert.equal((await ask("a", "/node/1/credential", boot.token, { credentialDigest })).status, 204);
}

before(async () => {
  place = mkdtempSync(join(tmpdir(), "head-agent-"));
  chmodSync(place, 0o755);
  rack = await createRack({
    clients: [
      { name: "a", address: "10.77.0.11/24" },
      { name: "b", address: "10.77.0.99/24" },
    ],
  });
  head = createHeadProcess(rack, place, { headAgent: true, rootJobs: true, nfsBackend: "none" });
  writeSyntheticImage(join(place, "images"), "debian-13", 200_000);
  mkdirSync(join(place, "shared"), { recursive: true });
  await head.start({ groups: true });
  await head.provision("add-node", "n001", "--mac", rack.client("a").mac, "--ip", "10.77.0.11");
  await bootNode();
  const pair = freshKey();
  publicKey = pair.publicKey.export({ type: "spki", format: "pem" });
  const { text } = await ask("a", "/node/1/certificate", secret, { publicKey });
  const certified = JSON.parse(text) as CertificateResponse;
  const claim = readIdentity(new X509Certificate(certified.certificate).subjectAltName);
  assert.ok(claim);
  await until("the head's native program", () => existsSync(join(place, "state/native/mpmake/sh")));
  const program = readdirSync(join(place, "state/native")).find((name) => name.startsWith("mexec-"));
  const file: ClusterFile = {
    own: { ...claim, ...certified, key: pair.privateKey.export({ type: "pkcs8", format: "pem" }) },
    membership: JSON.parse((await ask("a", "/node/1/members", secret)).text) as Membership,
    program: join(place, "state/native", program ?? ""),
    socket: join(place, "node.sock"),
    shared: [join(place, "shared")],
    server: "10.77.0.1",
  };
  writeFileSync(join(place, "node.json"), JSON.stringify(file), { mode: 0o600 });
  const driver = join(import.meta.dirname, "../support/cluster/cluster-driver.ts");
  const argv = [networkOf("a"), process.execPath, driver, join(place, "node.json")];
  node = execa("nsenter", argv, { reject: false, stdio: "ignore" });
});

after(async () => {
  node?.kill("SIGTERM");
  await node;
  await head.stop("SIGKILL");
  await rack.dispose();
  rmSync(place, { recursive: true });
});

describe("the head as a member of its cluster", timeLimit(120), () => {
  it("hears of the node's load, runs commands there and at home, and lists the jobs", async () => {
    await until("n001 alive", () => knows("n001"));
    const there = await run("mexec", "-n", "n001", "readlink", "/proc/self/ns/net");
    const here = await run("mexec", "readlink", "/proc/self/ns/net");
    assert.deepEqual([there.exitCode, here.exitCode], [0, 0], there.stderr + here.stderr);
    assert.notEqual(there.stdout, here.stdout);
    assert.equal(here.stdout, readlinkSync("/proc/self/ns/net"));
    assert.equal((await run("mps")).exitCode, 0);
    assert.match((await run("mpmake", "--version")).stdout, /GNU Make/);
    const agent = await agentStatus();
    assert.deepEqual([agent?.state, agent?.detail], ["running", join(place, "agent.sock")]);
    assert.equal(statSync(join(place, "agent.ctl")).mode & 0o077, 0);
  });

  it("stores the records of its own agent's jobs", async () => {
    await until("n001 alive", () => knows("n001"));
    const ids: string[] = [];
    for (const nodes of [[], ["-n", "n001"]])
      ids.push((await run("mexec", ...nodes, "sh", "-c", "echo $MEXEC_JOB; exit 7")).stdout);
    const statusOf = async (id: string) =>
      (await listFromHead<{ status?: number }>(join(place, "api.sock"), `/api/v1/jobs?id=${id}`))[0]?.status;
    for (const id of ids) await until(`the record of ${id}`, async () => (await statusOf(id)) === 7);
    assert.equal((await run("mps", "--wait", ...ids)).exitCode, 1);
  });

  it("shows a node's running and ended jobs in the dashboard", async (t) => {
    const browser = await launchBrowser({ namespace: rack.head.namespace, directory: place });
    t.after(() => browser.close());
    const { page, errors } = await openPage(browser);
    await until("n001 alive", () => knows("n001"));
    const gate = join(place, "gate");
    const job = run("mexec", "-n", "n001", "dash", "-c", `until [ -e ${gate} ]; do sleep 0.2; done; exit 9`);
    // The head lists the jobs only of a node that reports.
    const load = { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 2 ** 30, cpuBusy: 0 };
    const report = () => ask("a", "/node/1/report", secret, { uptimeSeconds: process.uptime(), load });
    const shows = (row: Locator) => until("the job's row", async () => (await report()) && row.isVisible());
    await page.goto((await head.provision("dashboard")).stdout, { waitUntil: "commit" });
    await page.locator("#tile-n001").click();
    const running = page.locator("#jobs").getByRole("row", { name: /root dash/ });
    await shows(running);
    await screenshot(page, "node-jobs");
    await page.setViewportSize({ width: 375, height: 740 });
    await page.getByText("More", { exact: true }).click();
    await screenshot(page, "phone-node-jobs");
    assert.ok((await page.locator("#heading .menu-items").boundingBox()).x >= 0);
    writeFileSync(gate, "");
    assert.equal((await job).exitCode, 9);
    await shows(page.locator("#ended-jobs").getByRole("row", { name: /root dash status 9/ }));
    await running.waitFor({ state: "detached" });
    assert.ok(!(await page.content()).includes(gate));
    assert.deepEqual(errors, []);
  });

  it("takes job records only with a node's credential, and gives them to its own agent", async () => {
    const jobs = [jobReport({ id: "n001:reported" })];
    assert.equal((await ask("b", "/node/1/job-records", "wrong", { jobs })).status, 403);
    assert.equal((await run("mps", "--wait", "n001:reported")).stderr, "mps: job n001:reported not found");
    assert.equal((await ask("a", "/node/1/job-records", secret, { jobs })).status, 200);
    assert.match(
      (await run("mps", "--ended", "--all")).stdout,
      /^n001:reported +ada .* status 3 +\/opt\/simulate secret$/m,
    );
    assert.equal((await run("mps", "--wait", "n001:reported")).exitCode, 3);
    for (const argv of [["--wait", ""], ["--wait", "--ended"], ["--wait", "--all"], ["n001:1"]])
      assert.equal((await run("mps", ...argv)).exitCode, 2, argv.join(" "));
  });

  it("starts its agent again when that is killed, as one of a newer boot, and the head serves on", async () => {
    // The job is on a machine that the head does not watch, and mps waits for it through the restart.
    const ended = jobReport({ id: "n001:awaited" });
    const running = { ...ended, state: "running", outcome: undefined, handedTo: "standby" };
    await ask("a", "/node/1/job-records", secret, { jobs: [running] });
    const wait = run("mps", "--wait", ended.id);
    await until("the request of mps", () => isReading("n001:awaited"));
    // The agent answers in order, so the wait has begun when this returns.
    await run("mps");
    const [first] = agentProcesses();
    assert.ok(first);
    process.kill(first, "SIGKILL");
    await until("a word of its end", () => /the head's agent exited; restarting it/.test(head.said()));
    await until("another agent", () => agentProcesses().length > 1 && !agentProcesses().includes(first));
    await until("n001 alive again", () => knows("n001"));
    assert.equal((await run("mexec", "-n", "n001", "true")).exitCode, 0);
    await ask("a", "/node/1/job-records", secret, { jobs: [ended] });
    assert.equal((await wait).exitCode, 3);
  });
});

describe("work that was started on the head", timeLimit(300), () => {
  it("outlives a restart and a crash, and a new agent waits for it", async (t) => {
    await until("n001 alive", () => knows("n001"));
    const work = await startWaitingWork(t, shell, join(place, "shared"), join(place, "state/native"));
    const agent = agentProcesses();
    await head.stop();
    await work.exchange("without a head");
    await head.start({ groups: true });
    await until("the adoption", () => head.said().includes("adopted the head's agent"));
    // The adopted agent gets the new head's member list.
    await head.provision("block", "n001");
    await until("the block", async () => (await run("mexec", "-N", "-n", "n001", "true")).exitCode === 255);
    await head.provision("unblock", "n001");
    assert.doesNotMatch(head.said(), /outdated/);

    await head.stop("SIGKILL");
    await work.exchange("after the crash");
    // Other exports need another agent, as an upgrade does.
    mkdirSync(join(place, "more"));
    appendFileSync(head.config, `exports: { ${join(place, "more")}: {} }\n`);
    await head.start({ groups: true });
    await until("the wait for the jobs", () => head.said().includes("the head's agent is outdated"));
    assert.match((await head.provision("doctor")).stdout, /^! +old head agent +the head's agent still runs/m);
    assert.match((await agentStatus())?.detail ?? "", /replaced when its jobs have ended/);
    await work.exchange("with the next head");
    assert.deepEqual(agentProcesses(), agent);
    await work.finish();

    await until("another agent", () => agentProcesses().some((pid) => !agent.includes(pid)));
    await until("n001 alive again", () => knows("n001"));
    assert.equal((await run("mexec", "-n", "n001", "true")).exitCode, 0);
    const { state, detail, counters } = (await agentStatus()) ?? assert.fail();
    assert.deepEqual([state, detail, counters], ["running", join(place, "agent.sock"), { restarts: 0 }]);
  });

  it("keeps the output that its client has not read when the job ends", async () => {
    const [ended, gate] = [join(place, "ended"), join(place, "read")];
    const job = shell(`mexec -N -n n001 sh -c 'head -c 150000 /dev/zero; touch ${ended}' |
      { until [ -e ${gate} ]; do sleep 0.2; done; wc -c; }`);
    // The job's home lists it from the end of its program until its client has written the output.
    await until("the job's end", async () => {
      const jobs = JSON.parse((await run("mps", "--json")).stdout) as { node: string }[];
      return existsSync(ended) && jobs.every(({ node }) => node !== "n001");
    });
    await head.stop();
    writeFileSync(gate, "");
    const { stdout, stderr } = await job;
    assert.deepEqual([stdout, stderr], ["150000", ""]);
    await until("the end of the agent with its last job", () => agentProcesses().length === 0);
    await head.start({ groups: true });
    await until("n001 alive again", () => knows("n001"));
  });
});

describe("a stranger asks the head for a certificate or the members", timeLimit(120), () => {
  const paths = ["/node/1/certificate", "/node/1/members"];
  const refusedBy = async (client: string, bearer: string | undefined, key = publicKey): Promise<void> => {
    for (const path of paths) {
      const body = path.endsWith("certificate") ? { publicKey: key } : undefined;
      const { status, text } = await ask(client, path, bearer, body);
      assert.equal(status, 403, path);
      assert.doesNotMatch(text, /BEGIN|keys|version/);
    }
  };
  const logged = async (text: RegExp): Promise<void> => until(String(text), () => text.test(head.said()));

  it("without a credential, or for a node that there is not", async () => {
    await refusedBy("b", undefined);
    await logged(/rejected a request without a credential/);
    assert.equal((await ask("b", "/node/777/members", secret)).status, 403);
    await logged(/"id":"777".*rejected a request for an unknown node/);
  });

  it("with another node's credential", async () => {
    await head.provision("add-node", "n002", "--mac", "52:54:00:77:00:99", "--ip", "10.77.0.12");
    assert.equal((await ask("b", "/node/2/members", secret)).status, 403);
    const { status } = await ask("b", "/node/2/certificate", secret, { publicKey });
    assert.equal(status, 403);
    await logged(/"node":"n002".*10\.77\.0\.99 sent a credential that does not match/);
  });

  it("with one that has been certified already, for a key of its own; the same key brings the same certificate", async () => {
    const own = freshKey().publicKey.export({ type: "spki", format: "pem" });
    const stolen = await ask("b", "/node/1/certificate", secret, { publicKey: own });
    assert.equal(stolen.status, 403);
    await logged(/"node":"n001".*10\.77\.0\.99 sent a certificate request/);
    const replayed = await ask("b", "/node/1/certificate", secret, { publicKey });
    const { certificate } = JSON.parse(replayed.text) as CertificateResponse;
    assert.equal(
      new X509Certificate(certificate).publicKey.export({ type: "spki", format: "pem" }),
      publicKey,
    );
  });

  it("with the credential of an earlier boot", async () => {
    const before = secret;
    await bootNode();
    await refusedBy("b", before);
    await logged(/"node":"n001".*10\.77\.0\.99 sent a credential that does not match/);
    assert.equal((await ask("a", "/node/1/members", secret)).status, 200);
  });
});

describe("at its end", timeLimit(120), () => {
  it("a head without jobs that stops leaves no process of its agent, nor does one that is killed", async () => {
    assert.ok(agentProcesses().length > 0);
    await head.stop();
    assert.deepEqual(agentProcesses(), []);
    await head.start({ groups: true });
    await until("an agent", () => agentProcesses().length > 0);
    await head.stop("SIGKILL");
    await until("no agent", () => agentProcesses().length === 0);
  });
});
