import assert from "node:assert/strict";
import { copyFileSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { provisionCommand } from "../../server/paths.ts";
import { damageTable } from "../support/head/damage-table.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import {
  createMachines,
  formPair,
  invite,
  joinAs,
  type Machine,
  nodeNames,
  patientTakeover,
} from "../support/standby/pair-machines.ts";
import { seededBytes } from "../support/general/seed.ts";
import { until } from "../support/general/until.ts";

const addNode = (machine: Machine, number: number): Promise<string> =>
  machine.run("add-node", `n${number}`, "--mac", `52:54:00:00:00:0${number}`);

const isReady = ({ canFailOver }: { canFailOver: boolean }): boolean => canFailOver;

test("bad invitations and unsuitable machines are refused before anything changes", async (t) => {
  const { head1, head2, witness } = await createMachines(t);
  const convert = (...flags: string[]): Promise<string> => head1.refuse("head", "invite", ...flags);
  assert.match(await convert(), /--address: required/);
  assert.match(await convert("--address", "10.77.0.3"), /another machine \(52:54:00:77:00:02\) already uses/);
  assert.match(await convert("--address", "10.77.0.11"), /address of the node n1/);
  assert.match(await convert("--address", "10.78.0.2"), /not in the nodes' subnet/);
  assert.match(await head1.run("head", "invite", "--address", "10.77.0.2", "--dry-run"), /^would restart/);
  assert.ok(!existsSync(head1.file("state/heads")));

  const expired = await invite(head1, "--address", "10.77.0.2", "--expires", "1s", ...patientTakeover);
  const join = (...words: string[]): Promise<string> => head2.refuse("head", "join", ...words);
  await until("the invitation to expire", async () =>
    (await join("--dry-run", "--name", "head1", expired.head)).includes("has expired"),
  );
  const { head, witness: forWitness } = await invite(head1);
  assert.match(await join(expired.head), /a newer one has replaced it/);
  assert.match(await join(head.slice(0, -1)), /incomplete or malformed/);
  assert.match(
    await join(head.replace(/:[0-9a-f]{32}:/, `:${"0".repeat(32)}:`)),
    /is not the head that has issued/,
  );
  assert.match(await join(forWitness.replace("witness", "head")), /the invitation is for a witness/);
  assert.match(await join("--name", "head1", head), /--name: another member is named head1/);
  assert.match(await head1.refuse("head", "join", head), /a head is running on this machine/);

  await head2.exec("ip", "address", "add", "10.77.0.201/24", "dev", "eth0");
  assert.match(await join("--address", "10.77.0.201", head), /is in the DHCP pool/);
  await head2.exec("ip", "address", "add", "10.77.0.30/25", "dev", "eth0");
  assert.match(await join("--address", "10.77.0.30", head), /the nodes' subnet is a \/24/);
  await head2.exec("ip", "address", "delete", "10.77.0.30/25", "dev", "eth0");

  const small = `${head2.root}/small`;
  const joinWithDisk = async (size: string, ...flags: string[]): Promise<string> => {
    const mount = `mkdir -p ${small} && mount -t tmpfs -o size=${size} none ${small} && exec "$@"`;
    const words = [provisionCommand, "head", "join", "--state-directory", small, ...flags, head];
    return (await head2.exec("sh", "-c", mount, "sh", ...words)).stderr;
  };
  assert.match(await joinWithDisk("8m"), /has 8.* MiB free, but needs 1024 MiB for etcd/);
  // This disk has room for etcd or for the images, but not for both.
  mkdirSync(head1.file("images"), { recursive: true });
  writeFileSync(head1.file("images/filler"), seededBytes(8 * 1024 ** 2));
  assert.match(
    await joinWithDisk("1028m", "--image-store", `${small}/images`),
    /but needs .* for the images/,
  );
  rmSync(head1.file("images/filler"));
  assert.ok(!existsSync(head2.file("etc")));
  await head1.waitFor("an unchanged cluster", ({ members }) => members.length === 1);

  await head2.run("head", "join", head);
  assert.match(await witness.refuse("head", "join", head), /has already been used/);
  assert.match(await join(head), /already exists\ntry: --replace/);
});

test("a head with a damaged database is not converted", async (t) => {
  const { head1 } = await createMachines(t);
  await head1.stop();
  damageTable(head1.file("state/provision.db"), "actions");
  head1.start();
  await until("the second start", () => head1.log().split("the head serves").length === 3);
  assert.match(await head1.refuse("head", "invite", "--address", "10.77.0.2", "--dry-run"), /is damaged/);
});

test("a join that is not finished, or whose etcd fails, leaves the head independent", async (t) => {
  const { head1, head2, witness, rack } = await createMachines(t);
  const invitations = await invite(head1, "--address", "10.77.0.2", ...patientTakeover);
  await joinAs("head", head2, invitations.head);
  await head1.waitFor("the standby", ({ members }) => members[1]?.state === "standby");
  assert.match(await head1.refuse("head", "handover"), /head2 is not ready: .* until a witness has joined/);
  await head2.stop("SIGKILL");
  await head1.run("add-node", "n2", "--ip", "10.77.0.12");

  // The witness joins, but another program then takes the port of its etcd.
  head2.start();
  await witness.run(
    "head",
    "join",
    "--witness",
    "--state-directory",
    `${witness.root}/state`,
    invitations.witness,
  );
  const rival = rack.spawn(rack.client("witness"), [
    process.execPath,
    "-e",
    "net.createServer().listen(7380, '10.77.0.4')",
  ]);
  witness.start();
  await head1.waitFor(
    "the return to one vote",
    ({ members, problems }) =>
      problems.some(({ message }) => /witness could not get a vote.*address already in use/.test(message)) &&
      members.filter(({ votes }) => votes).length === 1,
  );
  await Promise.all([head2.stop("SIGKILL"), witness.stop("SIGKILL")]);
  rival.kill();
  await addNode(head1, 3);
  assert.doesNotMatch(head1.log(), /stepped down/);
});

test("lost machines are replaced, and the pair goes back to one head", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  await formPair(machines);
  const forwarded = (machine: Machine, ...options: string[]) =>
    machine.exec("curl", "-sk", ...options, "https://10.77.0.2:7381/forward/api/v1/nodes");
  const keys = `${head1.root}/state/heads/member`;
  const certificate = ["--cert", `${keys}.crt`, "--key", `${keys}.key`];
  assert.match((await forwarded(head2, ...certificate)).stdout, /"name":"n1"/);
  assert.match((await forwarded(witness, ...certificate)).stdout, /needs the certificate of a current head/);
  assert.match((await forwarded(head2)).stdout, /needs a member's certificate/);
  assert.match(
    await head2.refuse("add-node", "n9", "--ip", "10.77.0.4"),
    /address of a head or of the witness/,
  );
  assert.match(await head1.refuse("head", "invite"), /already has a standby and a witness/);
  assert.match(await head2.refuse("head", "remove", "head1"), /head1 is the active head/);
  assert.match(await head2.refuse("head", "force", "--yes"), /the cluster has a majority/);

  await head1.stop("SIGKILL");
  head1.wipe();
  await head2.waitFor("the takeover", ({ active }) => active === "head2");
  assert.match(await head2.refuse("head", "status"), /head1 \(10\.77\.0\.2\) is unreachable/);
  await head2.run("head", "remove", "head1");
  await addNode(head2, 2);
  await joinAs("head", head1, (await invite(head2)).head);
  await head2.waitFor("the new standby", isReady);
  await head1.run("head", "handover");
  assert.deepEqual(await nodeNames(head1), ["n1", "n2"]);

  await witness.stop();
  for (const data of globSync(witness.file("state/heads/etcd-*"))) rmSync(data, { recursive: true });
  witness.start();
  await head1.waitFor("the lost data", ({ problems }) =>
    problems.some(({ message }) => /witness: etcd's data .* is missing/.test(message)),
  );

  // The working standby is removed first, so the head must not be left with the broken witness as its partner.
  await head1.run("head", "remove", "head2");
  assert.equal(await head2.exited(), 0);
  assert.ok(!existsSync(head2.file("state/heads/data.key")));
  assert.match(await head2.refuse("head", "status"), /head2 has been removed/);
  await addNode(head1, 3);
  await head1.run("head", "remove", "witness");
  assert.equal(await witness.exited(), 0);
  assert.match(await head1.run("head", "remove", "head1"), /single head again/);
  assert.ok(!existsSync(head1.file("state/heads")));
  await addNode(head1, 4);
  assert.deepEqual(await nodeNames(head1), ["n1", "n2", "n3", "n4"]);
  assert.match((await head1.exec("ip", "-oneline", "address")).stdout, /10\.77\.0\.1\/24.*valid_lft forever/);
});

test("force continues on the last machine, and the old members stop when they return", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  await formPair(machines);
  await addNode(head1, 2);
  await head1.waitFor("the standby to catch up", ({ members }) => members[1]?.lag === 0);
  const report = (await head2.exec(provisionCommand, "doctor")).stdout;
  assert.match(report, /^ok +failover +head1 is active/m);
  assert.match((await witness.exec(provisionCommand, "doctor")).stdout, /^ok +failover/m);
  assert.doesNotMatch(report, /^x +(?:interface|port|database)/m);
  await Promise.all([head1.stop("SIGKILL"), witness.stop("SIGKILL")]);
  await head2.waitFor("the loss of the majority", ({ problems }) =>
    /majority/.test(problems[0]?.message ?? ""),
  );
  assert.match(await head2.refuse("list-nodes"), /cannot reach a majority.*\n.*provision head force/);
  assert.match(await head2.refuse("doctor"), /x +failover +head2 cannot reach a majority/);

  // The old head has booted with the moving address in its network configuration.
  await head1.exec("ip", "address", "replace", "10.77.0.1/24", "dev", "eth0");
  assert.match(await head2.refuse("head", "force", "--yes"), /another machine \(52:54:00:77:00:01\) holds/);
  await head1.exec("ip", "address", "delete", "10.77.0.1/24", "dev", "eth0");
  assert.match(await head2.refuse("head", "force"), /--yes: required/);
  await head2.run("head", "force", "--yes");
  await addNode(head2, 3);

  const logged = head1.log().length;
  for (const machine of [head1, witness]) machine.start();
  assert.deepEqual([await head1.exited(), await witness.exited()], [0, 0]);
  assert.match(head1.log().slice(logged), /has been removed from the cluster/);
  assert.doesNotMatch(head1.log().slice(logged), /taking over/);

  const invitations = await invite(head2);
  await joinAs("witness", witness, invitations.witness, "--replace");
  await joinAs("head", head1, invitations.head, "--replace");
  await head2.waitFor("a new pair", isReady);
  await head2.run("head", "handover");
  assert.deepEqual(await nodeNames(head1), ["n1", "n2", "n3"]);
  assert.equal(globSync(head1.file("state/provision.db.before-join-*[0-9]")).length, 1);
});

test("a backup from one head restores onto two, and a backup from two onto one", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  const { root } = head1;
  await head1.run("backup", `${root}/single.db`);
  await formPair(machines);
  await addNode(head1, 2);
  await head2.run("backup", `${root}/pair.db`);
  copyFileSync(head2.file("pair.db"), head1.file("pair.db"));
  assert.match(await head2.run("backup"), /^backed up to \S+ on head1/);
  const pairBackup = readFileSync(head1.file("pair.db"));

  copyFileSync(head1.file("single.db"), head2.file("single.db"));
  await head2.stop();
  await head2.run("restore", `${root}/single.db`);
  head2.start();
  await head2.waitFor("the restored head", ({ active, canFailOver }) => active === "head2" && canFailOver);
  assert.deepEqual(await nodeNames(head2), ["n1"]);
  await head2.run("head", "handover");
  assert.deepEqual(await nodeNames(head1), ["n1"]);

  await Promise.all([head1, head2, witness].map((machine) => machine.stop("SIGKILL")));
  witness.wipe();
  mkdirSync(witness.file("etc"));
  writeFileSync(witness.file("pair.db"), pairBackup);
  await witness.run("restore", `${root}/pair.db`);
  await witness.exec("ip", "address", "add", "10.77.0.1/24", "dev", "eth0");
  witness.start();
  await witness.waitFor("a single head", ({ members }) => members.length === 0);
  await addNode(witness, 3);
  const { total } = await readFromHead<{ total: number }>(witness.file("api.sock"), "/api/v1/nodes");
  assert.equal(total, 3);
});
