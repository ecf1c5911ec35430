import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import type { EventResponse } from "../../../server/state/model/responses/events.ts";
import { eventsUntil, startFirmwareMachine } from "../../support/netboot/firmware-machine.ts";
import { createHeadProcess } from "../../support/head/head-process.ts";
import { createRack } from "../../support/network/netns.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { scaled, timeLimit } from "../../support/general/time-limit.ts";

const mac = "52:54:00:77:00:42";

test(
  "Secure Boot: a node whose group has shim starts it, the signed GRUB and the signed kernel, which says so",
  timeLimit(900),
  async (t) => {
    const directory = temporaryDirectory(t);
    const rack = await createRack({ clients: [] });
    t.after(rack.dispose);
    const head = createHeadProcess(rack, directory, {
      loaderDirectory: "/usr/lib/ipxe",
      imageStore: "/var/lib/provision/images",
    });
    t.after(() => head.stop("SIGKILL"));
    await head.start();
    for (const argv of [
      ["add-group", "secure", "--loader", "shim", "--kernel-argument", "console=ttyS0"],
      ["add-node", "n001", "--mac", mac, "--group", "secure"],
    ]) {
      const { exitCode, stderr } = await head.provision(...argv);
      assert.equal(exitCode, 0, stderr);
    }
    const { head: host } = rack;
    const machine = { mac, host, bridge: host.device, directory, memoryMebibytes: 768 };
    await startFirmwareMachine(rack, { ...machine, boots: "secure" });
    const print = (event: EventResponse): string =>
      event.kind === "loader" ? `loader ${event.file} ${event.via}` : event.kind;
    // GRUB opens the initrd and the overlay together, so either may finish first.
    await eventsUntil(head, "overlay", print, "n001");
    const seen = await eventsUntil(head, "initrd", print, "n001");
    assert.deepEqual(
      [...new Set(seen)].filter((kind) => kind !== "offered" && kind !== "overlay"),
      ["loader shimx64.efi tftp", "loader grubx64.efi tftp", "script", "kernel", "initrd"],
    );
    const console = join(directory, mac, "console.log");
    const deadline = Date.now() + scaled(60_000);
    while (!/secureboot: Secure boot enabled/.test(readFileSync(console, "utf8"))) {
      assert.ok(Date.now() < deadline, readFileSync(console, "utf8").slice(-2000));
      await delay(500);
    }
  },
);
