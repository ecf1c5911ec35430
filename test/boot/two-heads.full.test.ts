import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { execa } from "execa";
import { memberPaths } from "../../server/features/test-beds/lab/paths.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import type { HeadsResponse, InvitationsResponse } from "../../server/state/model/responses/heads.ts";
import type { NodeResponse } from "../../server/state/model/responses/nodes.ts";
import { run } from "../../server/base/os/processes.ts";
import { inNamespace } from "../../server/state/host/namespace.ts";
import {
  bootLab,
  checkout,
  command,
  eventually,
  expectSuccess,
  imageStore,
  machineBefore,
  tracesOf,
} from "../support/lab/boot-lab.ts";
import { cachedCompilerEnv } from "../support/jobs/cached-compiler.ts";
import { listFromHead, readFromHead } from "../support/head/head-socket.ts";
import { withLabLogs } from "../support/lab/lab-logs.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { setRunning } from "../support/lab/time-slices.ts";
import { startUncachedReads, type UncachedReads } from "../support/lab/uncached-reads.ts";

// Each head compiles mexec.
Object.assign(process.env, cachedCompilerEnv);

type Head = "pc1" | "pc2";

const cluster = bootLab(`heads-${process.pid}`);
const { lab, on, provision, json, paths, waitForPhase } = cluster;
const machine = machineBefore();
const limit = timeLimit(500);
let reads: UncachedReads;
let token: string;

const logged = (body: () => Promise<void>) => (): Promise<void> => withLabLogs(paths, body);

const succeed = async (...words: string[]): Promise<string> =>
  expectSuccess(await provision(...words), words).stdout;

const labHead = async (action: string): Promise<string> =>
  expectSuccess(await lab("head", action), ["lab head", action]).stdout;

/** Repeats a command on a node until it succeeds, and returns its output. */
const soonOn = (node: string, script: string): Promise<string> =>
  on(node, `timeout 120 sh -c 'until ${script} 2>/dev/null; do sleep 1; done'`);

/** Waits until the head is active and all its components have started. */
async function waitUntilActive(name: Head): Promise<void> {
  await eventually(`${name} is active`, 120, async () => {
    const { socket } = memberPaths(paths, name);
    const heads = await readFromHead<HeadsResponse>(socket, "/api/v1/heads").catch(() => undefined);
    return heads?.active === name || undefined;
  });
}

const lostEvents = async (node: string): Promise<unknown[]> =>
  (await cluster.eventsOf(node)).filter(({ kind }) => kind === "lost");

async function assertNoneWasLost(): Promise<void> {
  for (const node of ["n001", "n002"]) {
    assert.equal((await cluster.nodeOf(node)).phase, "up");
    assert.deepEqual(await lostEvents(node), []);
  }
}

/** Runs `add-node` in a loop while `body` runs, with a success before and after it. Returns the acknowledged names. */
async function whileAdding(body: () => Promise<void>): Promise<string[]> {
  const acknowledged: string[] = [];
  const done = new AbortController();
  const loop = (async () => {
    for (let count = 1; !done.signal.aborted; count += 1) {
      if ((await provision("add-node", `added${count}`)).exitCode === 0) acknowledged.push(`added${count}`);
      await delay(200);
    }
  })();
  const waitForAddition = (count = acknowledged.length): Promise<unknown> =>
    eventually("a node is added", 120, async () => acknowledged.length > count || undefined);
  try {
    await waitForAddition();
    await body();
    await waitForAddition();
  } finally {
    done.abort();
    await loop;
  }
  return acknowledged;
}

before(
  logged(async () => {
    const flags = "--heads 2 --nodes 2 --no-wait --root-jobs --firmware bios --image busybox".split(" ");
    expectSuccess(await lab("up", ...flags, "--image-store", imageStore), ["lab up"]);
    // n002 pauses in its initrd until the head has crashed.
    await waitForPhase("n002", 300, "starting", "root");
    await setRunning(paths, ["n002"], false);
    token = await succeed("add-token", "before", "--role", "viewer");
    await succeed("add-service", "web", "--nodes", "n001", "--port", "8080", "--listen", ":80");
    await waitForPhase("n001", 200, "up");
    await on("n001", "httpd -p 8080 -h /etc");
    const root = join(imageStore, "busybox/current/rootfs");
    reads = await startUncachedReads((script) => on("n001", script), root);
  }),
  limit,
);

after(async () => void (await lab("down")));

test(
  "a job, a boot and add-node continue through a crash of the active head",
  limit,
  logged(async () => {
    // The members check each other for each request, and a busy machine can delay one of the checks.
    let problems: unknown[] = [];
    const isFree = async (): Promise<true | undefined> => {
      ({ problems } = await readFromHead<HeadsResponse>(paths.socket, "/api/v1/heads"));
      return problems.length === 0 || undefined;
    };
    await eventually("a pair without problems", 120, isFree, async () => JSON.stringify(problems));
    const acknowledged = await whileAdding(async () => {
      assert.equal(await labHead("crash"), "pc1 has crashed");
      await setRunning(paths, ["n002"], true);
      await waitUntilActive("pc2");
    });
    await reads.check();
    await waitForPhase("n002", 200, "up");
    await assertNoneWasLost();
    const nodes = await listFromHead<NodeResponse>(paths.socket, "/api/v1/nodes?all=true");
    assert.deepEqual(
      acknowledged.filter((name) => !nodes.some((node) => node.name === name)),
      [],
    );
  }),
);

test(
  "the second head serves /shared, DNS, NAT, time, the front end, API tokens and mexec",
  limit,
  logged(async () => {
    const { namespace, socket } = memberPaths(paths, "pc2");
    // n001 has mounted /shared from the first head, and n002 from the second.
    await on("n001", "echo written > /shared/file");
    assert.equal(await soonOn("n002", "cat /shared/file"), "written");
    assert.match(await on("n002", "nslookup -type=a pc1.lab.lan"), /pc1\.lab\.lan\s+Address: 10\.77\.0\.1$/m);
    assert.equal(await soonOn("n002", "wget -qO- http://10.77.0.1/hostname"), "n001");

    // The outside has no route to the nodes, so only a translated request gets a reply.
    const outside = `${paths.namespace}.outside`;
    await run(["ip", "netns", "add", outside]);
    try {
      const uplink = `ip -n $1 link add uplink up type veth peer name eth0 netns $2; ip -n $2 link set eth0 up
        ip -n $1 address add 192.0.2.1/24 dev uplink; ip -n $2 address add 192.0.2.2/24 dev eth0`;
      await run(["sh", "-ec", uplink, "sh", namespace, outside]);
      await soonOn("n002", "ping -c 1 -W 2 192.0.2.2");
    } finally {
      await run(["ip", "netns", "delete", outside]);
    }

    const probe = `import("${checkout}/server/network-services/ntp/probe.ts").then((ntp) => ntp.servesTime("10.77.0.1", 30000)).then(console.log)`;
    assert.equal((await run(inNamespace(paths.namespace, [process.execPath, "-e", probe]))).trim(), "true");

    const { api } = await readFromHead<StatusResponse>(socket, "/api/v1/status");
    assert.ok(api !== undefined && "url" in api);
    const headers = { authorization: `Bearer ${token}` };
    assert.equal((await fetch(`${api.url}/api/v1/nodes`, { headers })).status, 200);

    const options = { cwd: "/", stdin: "ignore", reject: false, all: true, timeout: scaled(60_000) } as const;
    const env = { PROVISION_AGENT_SOCKET: join(dirname(socket), "agent.sock") };
    let output = "";
    const runsJob = async (): Promise<true | undefined> => {
      const mexec = join(dirname(socket), "native/bin/mexec");
      output = (await execa(mexec, ["-n", "n002", "hostname"], { ...options, env })).all;
      return output === "n002" || undefined;
    };
    await eventually("a job from the head runs", 120, runsJob, async () => output);
  }),
);

test(
  "the crashed head returns as the standby and takes over again",
  limit,
  logged(async () => {
    assert.equal(await labHead("start"), "pc1 is running");
    assert.equal(await succeed("head", "handover"), "handed over from pc2 to pc1");
    await reads.check();
    await assertNoneWasLost();
    const listeners = await run(inNamespace(memberPaths(paths, "pc2").namespace, ["ss", "-Hltn"]));
    assert.doesNotMatch(listeners, /:(?:80|2049)\b/);
  }),
);

test(
  "a node that is downloading its initrd during a crash boots from the other head",
  limit,
  logged(async () => {
    await succeed("power", "cycle", "n002");
    await waitForPhase("n002", 200, "kernel", "initrd", "overlay");
    await setRunning(paths, ["n002"], false);
    assert.equal(await labHead("crash"), "pc1 has crashed");
    await setRunning(paths, ["n002"], true);
    await waitUntilActive("pc2");
    await waitForPhase("n002", 300, "up");
    await reads.check();
    await labHead("start");
  }),
);

test(
  "while the job runs, the pair becomes a single head, is formed again with invite and join, and survives a crash",
  limit,
  logged(async () => {
    for (const name of ["witness", "pc1", "pc2"]) await succeed("head", "remove", name);
    await reads.check();
    const lostBefore = await lostEvents("n001");
    const { invitations } = await json<InvitationsResponse>("head", "invite", "--takeover-seconds", "10");
    for (const { role, invitation } of invitations) {
      const name = role === "head" ? "pc1" : "witness";
      const { namespace, config, stateDirectory, socket } = memberPaths(paths, name);
      const flags = ["--replace", "--name", name, "--state-directory", stateDirectory];
      const own = role === "head" ? ["--socket", socket] : ["--witness"];
      await run(
        inNamespace(namespace, [command, "--config", config, "head", "join", ...flags, ...own, invitation]),
      );
    }
    await labHead("start");
    await reads.check();
    assert.equal(await labHead("crash"), "pc2 has crashed");
    await waitUntilActive("pc1");
    await reads.check();
    assert.deepEqual(await lostEvents("n001"), lostBefore);
  }),
);

test("lab down removes the members too", async () => {
  expectSuccess(await lab("down"), ["down"]);
  assert.deepEqual(tracesOf(paths, machine), []);
});
