import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../server/lib/errors.ts";
import { silentLog } from "../../../server/lib/log.ts";
import { type Component, Components } from "../../../server/system/components.ts";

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
