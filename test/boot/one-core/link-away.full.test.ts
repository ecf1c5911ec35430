import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { eventsUntil, startFirmwareMachine } from "../../support/netboot/firmware-machine.ts";
import { createHeadProcess } from "../../support/head/head-process.ts";
import { createRack } from "../../support/network/netns.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const mac = "52:54:00:77:00:51";

/**
 * These rules drop the requests that a machine sends after those for its loader, so that a slow test cannot cut the link too late.
 * The name in a TFTP request starts 10 bytes into the UDP datagram, and that of the loader starts with "boot".
 */
const holdBack = `table ip hold {
  set loading { type ether_addr; flags dynamic; }
  chain input {
    type filter hook input priority 0;
    udp dport 69 add @loading { ether saddr }
    udp dport 67 ether saddr @loading drop
    udp dport 69 @th,80,32 != 0x626f6f74 drop
  }
}`;

// The lab's BIOS machines have iPXE in their ROM and download no loader, so these machines have a plain PXE ROM.
for (const [firmware, boots] of [
  ["BIOS", "bios"],
  ["UEFI", "pxe"],
] as const)
  test(
    `a ${firmware} node whose link is away for two minutes from the start of iPXE comes up`,
    timeLimit(2400),
    async (t) => {
      const directory = temporaryDirectory(t);
      const rack = await createRack({ clients: [] });
      t.after(rack.dispose);
      const head = createHeadProcess(rack, directory, {
        loaderDirectory: "/usr/lib/ipxe",
        imageStore,
        image: "busybox",
      });
      t.after(() => head.stop());
      await head.start();
      assert.equal((await head.provision("add-node", "n001", "--mac", mac)).exitCode, 0);
      const { head: host } = rack;
      const nft = (input: string) =>
        execa("ip", ["netns", "exec", host.namespace, "nft", "-f", "-"], { input });
      const until = (kind: string): Promise<string[]> =>
        eventsUntil(head, kind, (event) => event.kind, "n001");
      await nft(holdBack);
      const machine = await startFirmwareMachine(rack, {
        mac,
        host,
        bridge: host.device,
        directory,
        memoryMebibytes: 512,
        boots,
      });
      t.after(machine.switchOff);
      await until("loader");
      await machine.setLink("down");
      await nft("delete table ip hold");
      await sleep(120_000);
      assert.match(
        (await head.provision("why", "n001")).stdout,
        /stalled after boot step "loader".*switch port/s,
      );
      await machine.setLink("up");
      await until("starting");
      await until("up");
    },
  );
