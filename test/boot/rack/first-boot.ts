import assert from "node:assert/strict";
import { test } from "node:test";
import type { WhyResponse } from "../../../server/state/model/responses/boots.ts";
import type { NodesResponse } from "../../../server/state/model/responses/nodes.ts";
import { type BootLab, eventually, waitForNoFindings } from "../../support/lab/boot-lab.ts";

const nodes = [
  { name: "n001", ip: "10.77.0.11", mac: "52:54:00:77:00:01", firmware: "bios" },
  { name: "n002", ip: "10.77.0.12", mac: "52:54:00:77:00:02", firmware: "uefi" },
];

/** Registers the tests of the nodes and the head as `lab up` leaves them. */
export function testFirstBoot(rack: BootLab): void {
  const { lab, on, json, provision, status } = rack;

  test("a machine with BIOS and one with UEFI are up", async (t) => {
    const answer = await status();
    assert.deepEqual(
      answer.nodes.map(({ name, firmware, state }) => ({ name, firmware, state })),
      nodes.map(({ name, firmware }) => ({ name, firmware, state: "up" })),
    );
    for (const { name, firmware, secondsToUp, phaseSeconds } of answer.nodes) {
      const phases = Object.entries(phaseSeconds).map(([phase, seconds]) => `${phase} ${seconds}`);
      t.diagnostic(`${name} (${firmware}, ${answer.accelerator}): ${phases.join(", ")}`);
      assert.ok(secondsToUp !== null && secondsToUp > 0, `${name}: ${secondsToUp} s`);
    }
  });

  test("an emulated node's kernel does not use CMPXCHG16B, which QEMU 7.2 gets wrong", async () => {
    const flags = (await on("n001", "grep -m1 ^flags /proc/cpuinfo")).split(/\s+/);
    assert.equal(flags.includes("cx16"), (await status()).accelerator === "kvm");
  });

  test("a lab that is up is not made twice", async () => {
    const second = await lab("up");
    assert.equal(second.exitCode, 1);
    assert.match(second.stderr, /already up[^]*provision lab down --name /);
  });

  test("a login has a UTF-8 locale", async () => {
    assert.equal(await on("n001", "cat /etc/default/locale; locale charmap"), "LANG=C.UTF-8\nUTF-8");
  });

  test("hostname, hosts, machine identity and host keys are a node's own", async () => {
    const { nodes: known } = await json<NodesResponse>("list-nodes");
    const seen = new Set<string>();
    const script = [
      "hostname",
      "cat /etc/machine-id",
      "ip -br -4 address show scope global | awk '{ print $3 }'",
      "cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub",
      "ls /etc/ssh/*_key",
      // The boot token came in there; nobody may find it afterwards.
      "test -e /provision && echo there || echo gone",
      "getent hosts n001 n002",
    ];
    for (const { name, ip } of nodes) {
      const node = known.find((candidate) => candidate.name === name);
      const lines = (await on(name, script.join("; "))).split("\n");
      const key = node?.sshHostKey.split(" ").slice(0, 2).join(" ");
      assert.deepEqual(lines.slice(0, 6), [
        name,
        node?.machineId,
        `${ip}/24`,
        key,
        "/etc/ssh/ssh_host_ed25519_key",
        "gone",
      ]);
      for (const [index, other] of nodes.entries()) {
        assert.deepEqual((lines[6 + index] ?? "").split(/\s+/), [
          other.ip,
          `${other.name}.lab.lan`,
          other.name,
        ]);
      }
      for (const value of lines.slice(0, 4)) seen.add(value);
    }
    assert.equal(seen.size, 4 * nodes.length, "no two nodes have any of these in common");
  });

  test("/shared is one directory for all: what one node writes, the other reads", async () => {
    const options = await on("n001", "findmnt -nt nfs4 -o OPTIONS /shared");
    for (const option of ["rw", "nosuid", "nodev"])
      assert.ok(options.trim().split(",").includes(option), options);
    const sum = await on(
      "n001",
      "head -c 3000000 /dev/urandom >/shared/blob && sync /shared/blob && sha256sum </shared/blob",
    );
    assert.equal(await on("n002", "sha256sum </shared/blob && echo back >/shared/answer"), sum);
    assert.equal(await on("n001", "cat /shared/answer"), "back");
  });

  test("the agent is a service that runs, and nothing on the node has failed", async () => {
    const script =
      "systemctl is-active provision-agent; systemctl is-enabled provision-agent; systemctl --failed --plain --no-legend";
    for (const { name } of nodes) assert.equal(await on(name, script), "active\nenabled");
  });

  test("list-nodes shows processor, memory, ports and the last heartbeat", async () => {
    const askedAtMs = Date.now();
    const answer = await json<NodesResponse>("list-nodes");
    for (const { name, mac, firmware } of nodes) {
      const node = answer.nodes.find((candidate) => candidate.name === name);
      const hardware = node?.hardware;
      assert.ok(node !== undefined && hardware !== undefined, `${name} has told its hardware`);
      assert.equal(node.phase, "up");
      assert.ok(Math.abs(askedAtMs - (node.lastHeartbeatMs ?? 0)) < 10_000, "a heartbeat of the last 10 s");
      assert.equal(hardware.firmware, firmware);
      assert.equal(hardware.cpu.threads, 1);
      assert.ok(hardware.memoryBytes > 400 * 2 ** 20 && hardware.memoryBytes < 512 * 2 ** 20);
      assert.deepEqual(
        hardware.nics.map((nic) => ({ mac: nic.mac, driver: nic.driver, linkUp: nic.linkUp })),
        [{ mac, driver: "virtio_net", linkUp: true }],
      );
      assert.deepEqual(hardware.disks, []);
    }
    // A unit may still be starting, and the node is then degraded until its agent's next check.
    const table = async (): Promise<string> => (await provision("list-nodes")).stdout;
    for (const { name } of nodes) {
      const row = new RegExp(`^${name} +up +.*MiB.*s ago$`, "m");
      await eventually(
        `the table shows ${name} as up`,
        120,
        async () => row.test(await table()) || undefined,
        table,
      );
    }
  });

  test("why says of a healthy node that it is up, with every step of its boot", async () => {
    for (const { name, firmware } of nodes) {
      const answer = await json<WhyResponse>("why", name);
      assert.equal(answer.phase, "up");
      assert.match(answer.summary, new RegExp(`^${name} is up: it booted .* ago in .*; last heartbeat`));
      // A BIOS machine's card has iPXE in its ROM and needs no other loader.
      const steps = answer.steps.filter(({ step }) => step !== "loader" || firmware === "uefi");
      for (const step of steps) assert.equal(step.state, "done", `${name}: ${step.step}`);
      await waitForNoFindings(rack, name);
    }
  });
}
