import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { EventResponse } from "../../server/state/model/responses/events.ts";
import { imageStore } from "../support/lab/boot-lab.ts";
import { eventsUntil, startFirmwareMachine } from "../support/netboot/firmware-machine.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { createRack } from "../support/network/netns.ts";
import {
  cacheAddress,
  cacheName,
  cachesWhen,
  configureCache,
  isVerified,
  startCache,
} from "../support/netboot/rack-cache.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const print = (event: EventResponse): string =>
  "via" in event ? `${event.kind} ${event.cache ?? "head"}` : event.kind;

test(
  "GRUB loads from the cache, and from the head if the cache does not answer it",
  timeLimit(1800),
  async (t) => {
    const directory = temporaryDirectory(t);
    const rack = await createRack({ clients: [{ name: "cache", address: `${cacheAddress}/24` }] });
    t.after(rack.dispose);
    const values = { loader: "grub", loaderDirectory: "/usr/lib/ipxe", imageStore } as const;
    const head = { ...createHeadProcess(rack, directory, values), socket: join(directory, "api.sock") };
    configureCache(head);
    await head.provision("add-node", "n[1-2]", "--mac", "52:54:00:77:00:41+", "--ip", "10.77.0.11+");
    await startCache(t, head, rack.client("cache").namespace);
    await rack.exec(rack.client("cache"), ["ip", "route", "add", "blackhole", "10.77.0.12"]);
    t.after(() => head.stop("SIGKILL"));
    await head.start();
    await cachesWhen(head, isVerified);

    const boot = async (node: string, mac: string, source: string): Promise<string[]> => {
      const machine = { host: rack.head, bridge: rack.head.device, directory, memoryMebibytes: 640 };
      const { switchOff } = await startFirmwareMachine(rack, { ...machine, mac, boots: "http" });
      await eventsUntil(head, "overlay head", print, node);
      // GRUB opens the initrd and the overlay together, so either may finish first.
      const seen = await eventsUntil(head, `initrd ${source}`, print, node);
      await switchOff();
      return seen.filter((text) => /^(?:kernel|initrd) /.test(text));
    };
    const [first, second] = await Promise.all([
      boot("n1", "52:54:00:77:00:41", cacheName),
      boot("n2", "52:54:00:77:00:42", "head"),
    ]);
    assert.deepEqual(first, [`kernel ${cacheName}`, `initrd ${cacheName}`]);
    assert.deepEqual(second, ["kernel head", "initrd head"]);
    assert.match(
      readFileSync(join(directory, "52:54:00:77:00:42/console.log"), "latin1"),
      /the cache \S+ failed/,
    );
  },
);
