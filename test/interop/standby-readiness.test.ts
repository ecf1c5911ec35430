import assert from "node:assert/strict";
import { test } from "node:test";
import { loadConfig } from "../../server/state/config/load.ts";
import { listenersOf } from "../../server/wiring/listeners.ts";
import { memberPorts } from "../../server/standby/membership.ts";
import { createMachines, formPair } from "../support/standby/pair-machines.ts";
import { editConfig, occupy } from "../support/standby/standby-faults.ts";

test("the standby rehearses with the ports of a real head, and both heads report the result", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2 } = machines;
  await formPair(machines);

  const free = await occupy(machines, head2, "tcp", 8080);
  const [here, there] = [await head1.status(), await head2.status()];
  assert.deepEqual([here.canFailOver, there.canFailOver, there.self], [false, false, "head2"]);
  for (const { problems } of [here, there])
    assert.match(
      problems.find(({ blocks }) => blocks)?.message ?? "",
      /^head2: http: port 8080 is already in use/,
    );
  assert.match(await head1.refuse("status"), /^problem +no failover: head2: http: port 8080/m);
  await assert.rejects(head1.run("head", "handover"), /head2 is not ready: http: port 8080/);
  await free();

  const everything = `networkServices: { dns: true, ntp: true, logs: true }
ipv6: { address: "fd77::1" }
api: { port: 8471 }
tftp: { singlePort: true }
`;
  editConfig(head1, (text) => text.replace("backend: none", "backend: ganesha") + everything);
  await head1.run("head", "handover");
  const { stdout } = await head2.exec("ss", "--no-header", "--listening", "--numeric", "--tcp", "--udp");
  const open = stdout.split("\n").flatMap((line) => {
    const [transport, , , , place = ""] = line.replace(/\[::ffff:(.*?)\]/, "$1").split(/\s+/);
    const port = Number(place.split(":").at(-1));
    // The members' ports are open on the standby too, and a port from 32768 is one that the kernel has chosen.
    return port >= 32_768 || Object.values<number>(memberPorts).includes(port) ? [] : `${transport} ${place}`;
  });
  const rehearsed = listenersOf(loadConfig(head2.file("etc/provision.yaml"))).map(
    ({ transport, address, device, port }) =>
      `${transport} ${address.includes(":") ? `[${address}]` : address}${device && `%${device}`}:${port}`,
  );
  assert.deepEqual(open.toSorted(), rehearsed.toSorted());
});
