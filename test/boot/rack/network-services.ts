import assert from "node:assert/strict";
import { test } from "node:test";
import { execa } from "execa";
import type { LogEntryResponse } from "../../../server/state/model/responses/logs.ts";
import { pinnedNode } from "../../../server/paths.ts";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { readFromHead } from "../../support/head/head-socket.ts";
import { withRack } from "../../support/network/netns.ts";

/** Returns the entries of a node that the lab's head has stored. */
async function storedJournal({ paths }: BootLab, node: string): Promise<LogEntryResponse[]> {
  const path = `/api/v1/logs?range=${node}&limit=100000`;
  return (await readFromHead<{ entries: LogEntryResponse[] }>(paths.socket, path)).entries;
}

/** Registers the tests of DNS, NAT and node logs, as n001 of a running lab uses them. */
export function networkServiceTests(lab: BootLab): void {
  const { on, provision, paths } = lab;

  test("a node's resolver finds a node that was just added, both ways", async () => {
    const added = ["add-node", "fresh", "--mac", "52:54:00:77:ff:01", "--ip", "10.77.0.99"];
    expectSuccess(await provision(...added), added);
    try {
      // "-s dns" skips /etc/hosts, which is updated too.
      const found = await on("n001", "getent -s dns ahostsv4 fresh; getent -s dns hosts 10.77.0.99");
      assert.match(found, /^10\.77\.0\.99 +STREAM fresh\.lab\.lan\n[^]*10\.77\.0\.99 +fresh\.lab\.lan$/);
    } finally {
      await provision("remove-node", "fresh");
    }
  });

  test("a node reaches a server in another namespace through NAT", () =>
    withRack({ clients: [] }, async (site) => {
      const inLab = (script: string): Promise<unknown> =>
        execa("ip", ["netns", "exec", paths.namespace, "sh", "-ec", script]);
      await inLab(`ip link add uplink type veth peer name eth0 netns ${site.head.namespace}
        ip address add 192.0.2.1/24 dev uplink; ip link set uplink up`);
      try {
        // The server has no route to the nodes' network.
        await site.exec(site.head, [
          "sh",
          "-ec",
          "ip address add 192.0.2.2/24 dev eth0; ip link set eth0 up",
        ]);
        const echo =
          'net.createServer((socket) => socket.end(socket.remoteAddress)).listen(8000, "192.0.2.2")';
        site.spawn(site.head, [pinnedNode, "-e", echo], { stdio: "ignore" });
        const seen = await eventually(
          "the server responds",
          120,
          async () =>
            (await on("n001", "timeout 20 bash -c 'cat </dev/tcp/192.0.2.2/8000' || true")) || undefined,
        );
        assert.equal(seen, "192.0.2.1");
      } finally {
        await inLab("ip link delete uplink");
      }
    }));

  test("the head has a node's journal, from the kernel's first message on", async () => {
    await on("n001", "logger -t rack-test -p err 'written on the node'");
    const entries = await eventually("the entry is stored", 120, async () => {
      const stored = await storedJournal(lab, "n001");
      return stored.some(({ identifier }) => identifier === "rack-test") ? stored : undefined;
    });
    assert.ok(
      entries.some(
        ({ identifier, message }) => identifier === "kernel" && message.startsWith("Linux version"),
      ),
    );
    const { stdout } = await provision("logs", "n001", "--priority", "err");
    assert.match(stdout, /n001 {2}rack-test(?:\[\d+\])?: written on the node$/m);
  });
}
