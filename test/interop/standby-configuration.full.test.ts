import assert from "node:assert/strict";
import { mkdirSync, rmSync } from "node:fs";
import { test } from "node:test";
import { provisionCommand } from "../../server/paths.ts";
import {
  createMachines,
  formPair,
  invite,
  type Machine,
  nodeNames,
  patientTakeover,
} from "../support/standby/pair-machines.ts";
import { editConfig, occupy } from "../support/standby/standby-faults.ts";
import { until } from "../support/general/until.ts";

const append = (line: string) => (text: string) => `${text}${line}\n`;

/** The command fails while the pair is degraded. */
const statusOf = async (machine: Machine): Promise<string> =>
  (await machine.exec(provisionCommand, "status")).stdout;

const addressesOf = async (machine: Machine): Promise<string> =>
  (await machine.exec("ip", "-br", "address")).stdout;

test("a change of the configuration takes effect, is refused, or falls back", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  await formPair(machines, ["--takeover-seconds", "8"]);
  const ready = (head: Machine): Promise<void> =>
    head.waitFor("a working pair", ({ canFailOver }) => canFailOver);
  const free = await occupy(machines, head2, "tcp", 9090);

  await t.test("a handover with a value that cannot work is refused at once", async () => {
    await witness.exec("ip", "address", "add", "fd77::1/64", "dev", "eth0", "nodad");
    const edits: readonly [(text: string) => string, RegExp][] = [
      [append("ports: { http: 9090 }"), /port 9090 is already in use/],
      [append("networkServices: { dns: true }\nports: { http: 53 }"), /dns: port 53 is already in use/],
      [append("unknownKey: 1"), /has 1 error .*unknownKey/],
      [append("router: 10.77.0.11"), /node n1: 10\.77\.0\.11 is the router's address/],
      [
        append('ipv6: { address: "fd77::1" }'),
        /another machine \(52:54:00:77:00:03\) has the address fd77::1/,
      ],
      [append("api: { tls: { certificate: /no/such.crt, key: /no/such.key } }"), /no\/such\.(crt|key)/],
      [append("exports: { /no-such-directory: {} }"), /no-such-directory does not exist/],
      [(text) => text.replace("address: 10.77.0.1", "address: 10.77.0.9"), /must keep address 10\.77\.0\.1 /],
      [(text) => text.replace("0.0/24", "0.0/23"), /must keep .* subnet 10\.77\.0\.0\/24/],
      [
        (text) => text.replace(/pool: .*/, "pool: 10.77.0.3-10.77.0.9"),
        /contains 10\.77\.0\.3, the address of head2/,
      ],
      [(text) => text.replace("eth0", "eth1"), /interface has changed .* needs a restart/],
      [(text) => text.replace("/state", "/elsewhere"), /stateDirectory has changed .* needs a restart/],
    ];
    for (const [change, reason] of edits) {
      const undo = editConfig(head1, change);
      assert.match(await head2.refuse("head", "handover"), reason);
      undo();
    }
    await ready(head1);
    assert.doesNotMatch(head1.log(), /handing over/);
  });

  await t.test("after a crash, the standby leaves out a file that fails its rehearsal", async () => {
    editConfig(head1, append("ports: { http: 9090 }"));
    assert.equal((await head1.status()).canFailOver, false);
    await head1.stop("SIGKILL");
    await head2.waitFor("the takeover", ({ active }) => active === "head2");
    assert.match(
      await head2.refuse("head", "status"),
      /head2 runs with the previous configuration: http: port 9090/,
    );
    assert.match(await statusOf(head2), /10\.77\.0\.1:8080/);
    await free();
    head1.start();
    await ready(head2);
    await head2.run("head", "handover");
    assert.match(await statusOf(head1), /10\.77\.0\.1:9090/);
  });

  await t.test("a file that fails only in the real start is left out at the next attempt", async () => {
    await ready(head1);
    editConfig(head1, append("router: 10.77.0.11"));
    assert.equal((await head1.status()).canFailOver, false);
    await head1.stop("SIGKILL");
    await head2.waitFor("the fallback", ({ configurationError = "" }) =>
      /router's address/.test(configurationError),
    );
    assert.deepEqual(await nodeNames(head2), ["n1"]);
    editConfig(head2, (text) => text.replace(/router: .*\n/, ""));
    head1.start();
    await ready(head2);
  });

  await t.test("a start that has failed is reported until a handover succeeds", async () => {
    // The rehearsal checks the directory, but not the files that the start writes into it.
    const inTheWay = head1.file("state/loaders/grub-first.cfg");
    rmSync(inTheWay);
    mkdirSync(inTheWay);
    assert.match(await head2.refuse("head", "handover"), /head1 could not take over/);
    await head2.waitFor("the report", ({ problems }) =>
      problems.some(({ message, blocks }) => blocks && /head1: its last takeover has failed/.test(message)),
    );
    rmSync(inTheWay, { recursive: true });
    await until("the next handover", async () => {
      return (await head2.exec(provisionCommand, "head", "handover")).exitCode === 0;
    });
    await ready(head1);
  });
});

test("a head does not add its own address while another machine has it", async (t) => {
  const { head1, head2, witness } = await createMachines(t);
  await head2.run("head", "join", (await invite(head1, "--address", "10.77.0.2", ...patientTakeover)).head);
  await head2.exec("ip", "address", "delete", "10.77.0.3/24", "dev", "eth0");
  await witness.exec("ip", "address", "add", "10.77.0.3/24", "dev", "eth0");
  head2.start();
  await head2.waitFor("the report", ({ problems }) =>
    problems.some(({ message }) =>
      /no longer has its address 10\.77\.0\.3, and another machine/.test(message),
    ),
  );
  assert.doesNotMatch(await addressesOf(head2), /10\.77\.0\.3/);
  await witness.exec("ip", "address", "delete", "10.77.0.3/24", "dev", "eth0");
  await head1.waitFor("the standby", ({ members }) => members[1]?.state === "standby");
});

test("a head does not take the moving address while another machine has it", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  await formPair(machines);
  await witness.exec("ip", "address", "add", "10.77.0.1/24", "dev", "eth0");
  await head1.stop();
  await head2.waitFor("the refusal", ({ problems }) =>
    problems.some(({ message }) => /head2: another machine .* has the address 10\.77\.0\.1/.test(message)),
  );
  assert.doesNotMatch(await addressesOf(head2), /10\.77\.0\.1\//);
  await witness.exec("ip", "address", "delete", "10.77.0.1/24", "dev", "eth0");
  await head2.waitFor("the takeover", ({ active }) => active === "head2");
});
