import assert from "node:assert/strict";
import { test } from "node:test";
import type { EventResponse } from "../../../server/state/model/responses/events.ts";
import { brokenImages, removeOldStores } from "../../support/images/broken-images.ts";
import { eventsUntil, startFirmwareMachine } from "../../support/netboot/firmware-machine.ts";
import { createHeadProcess } from "../../support/head/head-process.ts";
import { createRack } from "../../support/network/netns.ts";
import { quotedArgumentFlags, receivedQuotedArgument } from "../../support/netboot/quoted-argument.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const mac = "52:54:00:77:00:44";

test(
  "BIOS with a plain PXE ROM takes PXELINUX, which waits for a machine that nobody knows, comes back from a kernel that is not there, and boots",
  timeLimit(900),
  async (t) => {
    const directory = temporaryDirectory(t);
    removeOldStores();
    const images = await brokenImages();
    t.after(images.remove);
    const rack = await createRack({ clients: [] });
    t.after(rack.dispose);
    const head = createHeadProcess(rack, directory, {
      loader: "pxelinux",
      loaderDirectory: "/usr/lib/ipxe",
      imageStore: images.store,
    });
    t.after(() => head.stop("SIGKILL"));
    await head.start();
    const { head: host } = rack;
    const machine = { mac, host, bridge: host.device, directory, memoryMebibytes: 640 };
    await startFirmwareMachine(rack, { ...machine, boots: "bios" });
    const print = (event: EventResponse): string => {
      if (event.kind === "script") return `script ${event.known ? "known" : "unknown"}`;
      return "via" in event ? `${event.kind} ${event.via}` : event.kind;
    };
    await eventsUntil(head, "script unknown", print);
    const provision = async (...words: string[]): Promise<void> => {
      const { exitCode, stderr } = await head.provision(...words);
      assert.equal(exitCode, 0, stderr);
    };
    await provision("add-node", "n001", "--from-discovered", mac, "--image", "no-kernel");
    await eventsUntil(head, "refused", print);
    await provision("set-node", "n001", "--image", "debian-13", ...quotedArgumentFlags);
    const seen = new Set(await eventsUntil(head, "starting", print));
    assert.ok(receivedQuotedArgument(directory, mac));
    const own = [...seen].filter((text) => text !== "offered");
    assert.deepEqual(own.slice(0, own.indexOf("starting") + 1), [
      "loader tftp",
      "script unknown",
      "script known",
      "refused",
      "kernel http",
      "initrd http",
      "overlay http",
      "starting",
    ]);
  },
);
