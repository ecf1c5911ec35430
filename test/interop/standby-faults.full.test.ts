// Each round breaks the standby, asks for the status at once, and crashes the active head.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { orUndefined } from "../../server/base/lib/errors.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { createMachines, formPair, type Machine, type Machines } from "../support/standby/pair-machines.ts";
import { seededRandom, testSeed } from "../support/general/seed.ts";
import { imageVersion, standbyFaults } from "../support/standby/standby-faults.ts";
import { until } from "../support/general/until.ts";

const takeoverSeconds = String(Number(process.env["PROVISION_TEST_TAKEOVER_MS"] ?? 6000) / 1000);

const settings = "nfs: { backend: ganesha }\nnetworkServices: { dns: true }\nloaderDirectory: ROOT/ipxe";

async function crash({ rack }: Machines, machine: Machine): Promise<void> {
  const host = rack.client(machine.name);
  await rack.exec(host, ["ip", "link", "set", "eth0", "down"]);
  const { stdout } = await rack.exec(rack.head, ["ip", "netns", "pids", host.namespace]);
  for (const pid of stdout.split("\n").filter(Boolean))
    orUndefined(() => process.kill(Number(pid), "SIGKILL"));
  await machine.exited();
}

/** Checks the head's components, and asks its servers from another machine. */
async function assertServes({ rack }: Machines, head: Machine, nodes: number): Promise<void> {
  await head.waitFor(`${head.name} to take over`, ({ active }) => active === head.name);
  const read = <T>(path: string): Promise<T> => readFromHead(head.file("api.sock"), `/api/v1/${path}`);
  let idle: unknown[] = [];
  await until("all components", async () => {
    idle = (await read<StatusResponse>("status")).parts.filter(
      ({ name, state }) => state !== "running" && !["heads", "frontend"].includes(name),
    );
    return idle.length === 0;
  }).catch(() => assert.deepEqual(idle, []));
  assert.equal((await read<{ total: number }>("nodes")).total, nodes);
  const ask = async (...argv: string[]): Promise<string> =>
    (await rack.exec(rack.head, argv, { reject: false })).stdout;
  for (const url of ["tftp://10.77.0.1/undionly.kpxe", "http://10.77.0.1:80/"])
    await until(url, async () => /loader|503/.test(await ask("curl", "-s", "--max-time", "5", url)));
  assert.equal(await ask("dig", "+short", "@10.77.0.1", "n1.cluster.lan"), "10.77.0.11");
}

test(`whenever the status promises a failover, it works (seed ${testSeed})`, async (t) => {
  const random = seededRandom();
  const machines = await createMachines(t, settings);
  const { head1, head2, witness } = machines;
  for (const head of [head1, head2]) {
    mkdirSync(head.file("ipxe"));
    writeFileSync(head.file("ipxe/undionly.kpxe"), "loader");
  }
  writeImageVersions(head1.file("images"), [imageVersion]);
  await head1.run("add-service", "web", "--nodes", "n1", "--port", "3000", "--listen", ":80");
  await formPair(machines, ["--takeover-seconds", takeoverSeconds, "--allow-local-exports"]);
  await until("a comparison of the databases", () => head2.log().includes("the database equals"));

  const order = standbyFaults
    .map((fault) => ({ fault, at: random() }))
    .toSorted((one, other) => one.at - other.at);
  let nodes = 1;
  for (const { name, problem, inject } of order.map(({ fault }) => fault)) {
    const repairsFirst = problem !== undefined && random() < 0.5;
    let hasPassed = false;
    await t.test(name + (repairsFirst ? ", and is repaired before the crash" : ""), async () => {
      for (const head of [head1, head2])
        await head.waitFor("a working pair", ({ canFailOver }) => canFailOver);
      const [active, standby] = (await head1.status()).active === "head1" ? [head1, head2] : [head2, head1];
      await active.run("add-node", `n${++nodes}`, "--ip", `10.77.0.${10 + nodes}`);
      const repair = await inject({ machines, active, standby });

      let status = await active.status();
      if (problem !== undefined) {
        // On a busy machine, a status can report that its checks are late instead of the cause. It must never promise a failover.
        await until(`the problem ${problem}`, async () => {
          assert.equal(status.canFailOver, false);
          if (status.problems.some(({ message, blocks }) => blocks && problem.test(message))) return true;
          status = await active.status();
          return false;
        });
        await witness.refuse("head", "status");
      }
      if (repairsFirst) await repair();
      if (repairsFirst || problem === undefined)
        await active.waitFor("the promise", (heads) => (status = heads).canFailOver);

      await crash(machines, active);
      // Without the promise, the standby must take over once the administrator has removed the cause.
      if (!status.canFailOver) await repair();
      await assertServes(machines, standby, nodes);
      if (problem === undefined) await repair();
      await active.exec("ip", "link", "set", "eth0", "up");
      active.start();
      hasPassed = true;
    });
    if (!hasPassed) return;
  }
  assert.doesNotMatch(head1.log() + head2.log(), /cannot take over|the database differs/);
});
