import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { MetricsUseCases } from "../../../server/admin/use-cases/metrics/metrics.ts";
import { systemClock } from "../../../server/base/lib/clock.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { WorkMonitor } from "../../../server/base/lib/work-monitor.ts";
import { createHead } from "../../../server/wiring/head.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { configIn } from "../../support/head/head-config.ts";

const server = join(import.meta.dirname, "../../../server");

test("a step of the clock reaches every method onClockStep of a head", async (t) => {
  // V8's call counts also show the objects that a listener holds privately.
  const profiler = new Session();
  profiler.connect();
  t.after(() => profiler.disconnect());
  await profiler.post("Profiler.enable");
  await profiler.post("Profiler.startPreciseCoverage", { callCount: true });
  const metrics = t.mock.method(MetricsUseCases.prototype, "onClockStep");
  const head = await createHead(configIn(temporaryDirectory(t)), {
    log: silentLog,
    workMonitor: new WorkMonitor(),
    searchPath: "",
    interfaceTimeoutMs: 1,
    signal: t.signal,
  });
  t.after(head.stop);
  const realNow = Date.now;
  let aheadMs = 0;
  t.mock.method(Date, "now", () => realNow() + aheadMs);
  const step = async (): Promise<void> => {
    aheadMs += 3_600_000;
    while (Date.now() - systemClock.nowMs() > 1_800_000) await sleep(20);
  };

  await step();
  // The head is not started, and the metrics create their listener only at their start.
  await (metrics.mock.calls[0]?.this as MetricsUseCases | undefined)?.start();
  await step();

  const { result } = await profiler.post("Profiler.takePreciseCoverage");
  const reached = new Set(
    result
      .filter(({ functions }) =>
        functions.some(({ functionName, ranges }) => functionName === "onClockStep" && ranges[0]!.count > 0),
      )
      .map(({ url }) => fileURLToPath(url)),
  );
  const listeners = globSync("**/*.ts", { cwd: server })
    .map((file) => join(server, file))
    .filter((file) => /^ +(?:readonly )?onClockStep(?:\(| =)/m.test(readFileSync(file, "utf8")));
  assert.ok(listeners.length > 0);
  assert.deepEqual(
    listeners.filter((file) => !reached.has(file)),
    [],
    "add these objects to server/wiring/clock-steps.ts, or call them from their owner's onClockStep",
  );
});
