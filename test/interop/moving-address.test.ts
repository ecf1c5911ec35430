import assert from "node:assert/strict";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { createRack, type Rack, type RackHost } from "../support/network/netns.ts";
import { until } from "../support/general/until.ts";

const moving = ["10.77.0.1", "fd77::1"];

/** Returns a function that holds the address for some milliseconds, and returns the number of interface changes so far. */
function startHolder(rack: Rack, host: RackHost): (ms: number) => Promise<number> {
  const driver = join(import.meta.dirname, "../support/standby/moving-address-driver.ts");
  const child = rack.spawn(host, [process.execPath, driver], { stderr: "inherit" });
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream })[Symbol.asyncIterator]();
  return async (ms) => {
    child.stdin?.write(`${ms}\n`);
    return Number((await lines.next()).value);
  };
}

test("the moving address is announced, renewed silently, and removed without the machine's own address", async (t) => {
  const rack = await createRack({
    networks: [{ name: "br0", address: "10.77.0.254/24" }],
    clients: [{ name: "member", address: "10.77.0.1/24" }],
  });
  t.after(() => rack.dispose());
  const [head, neighbour] = [rack.client("member"), rack.head];
  const ip = async (host: RackHost, line: string): Promise<string> =>
    (await rack.exec(host, ["ip", ...line.split(" ")])).stdout;
  const addresses = async (): Promise<string[]> =>
    [...(await ip(head, "-o address show eth0 scope global")).matchAll(/inet6? ([^/]+)/g)]
      .map(([, address = ""]) => address)
      .toSorted();
  const hold = startHolder(rack, head);

  // A head that has been converted has the moving address as the first, permanent one.
  await ip(head, "address add 10.77.0.2/24 dev eth0");
  await hold(0);
  assert.deepEqual(await addresses(), ["10.77.0.2"]);

  // The second round shows that the announcement is repeated for a neighbour that has missed it.
  let ms = 600_000;
  for (const _ of [1, 2]) {
    for (const address of moving)
      await ip(neighbour, `neighbour replace ${address} lladdr 02:00:00:00:00:99 nud stale dev br0`);
    for (const address of moving) {
      await until(`the announcement of ${address}`, async () => {
        await hold((ms += 2000));
        return (await ip(neighbour, `neighbour show ${address}`)).includes(head.mac);
      });
    }
  }
  assert.deepEqual(await addresses(), ["10.77.0.1", "10.77.0.2", "fd77::1"]);

  let changes = 0;
  await until("ten renewals that are not reported as changes", async () => {
    changes = await hold(ms);
    for (let count = 0; count < 10; count++) await hold((ms += 2000));
    return (await hold(ms)) === changes;
  });
  await hold(0);
  await until("the removal to be reported", async () => (await hold(0)) > changes);
  assert.deepEqual(await addresses(), ["10.77.0.2"]);

  await hold(5000);
  assert.equal((await addresses()).length, 3);
  await until("the kernel to remove the address", async () => (await addresses()).length === 1);
});

test("the address of the management network moves too, from the moment that its interface exists", async (t) => {
  const rack = await createRack({ clients: [{ name: "member", address: "10.77.0.2/24" }] });
  t.after(() => rack.dispose());
  const head = rack.client("member");
  const sh = async (script: string): Promise<string> => (await rack.exec(head, ["sh", "-ec", script])).stdout;
  const hold = startHolder(rack, head);
  await hold(600_000);
  await sh("ip link add bmcs type bridge; ip link set bmcs up");
  await hold(600_000);
  assert.match(await sh("ip -o -4 address show bmcs"), /10\.16\.0\.1\/24 .*valid_lft \d+sec/);
  await hold(0);
  assert.equal(await sh("ip -o -4 address show bmcs"), "");
});
