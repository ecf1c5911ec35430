import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { type Component, Components, overlapping } from "../../../../server/state/host/components.ts";

test("a part that cannot start is stopped with those before it, but for what nodes had already", async () => {
  const log: string[] = [];
  const component = (name: Component["name"]): Component => ({
    name,
    start: async () => void log.push(`start ${name}`),
    stop: async () => void log.push(`stop ${name}`),
  });
  const nfs: Component = { ...component("nfs"), leave: async () => void log.push("leave nfs") };
  // It has opened one of its ports.
  const tftp: Component = {
    ...component("tftp"),
    start: () => Promise.reject(new AppError("environment", "port 69 is taken by dnsmasq (process 7)")),
  };
  const parts = new Components(
    [component("tracker"), nfs, component("http"), tftp, component("dhcp")],
    silentLog,
  );
  const core = { close: async () => void log.push("close") };
  await assert.rejects(parts.start(core.close), /tftp: port 69 is taken/);
  assert.deepEqual(log, [
    "start tracker",
    "start nfs",
    "start http",
    "stop tftp",
    "stop http",
    "leave nfs",
    "stop tracker",
    "close",
  ]);
});

test("an overlapping component starts beside the later ones, and its failure still fails the start", async () => {
  const events: string[] = [];
  const laterStarted = Promise.withResolvers<void>();
  const { begin, finish } = overlapping({
    name: "slow",
    start: () => laterStarted.promise.then(() => Promise.reject(new Error("port in use"))),
    stop: async () => void events.push("slow stopped"),
  });
  const later = {
    name: "later",
    start: async () => laterStarted.resolve(),
    stop: async () => void events.push("later stopped"),
  };
  await assert.rejects(
    new Components([begin, later, finish], silentLog).start(async () => undefined),
    /port in use/,
  );
  assert.deepEqual(events, ["later stopped", "slow stopped"]);
});
