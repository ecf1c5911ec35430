import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createImageSchedules } from "../../../server/services/image-schedule.ts";
import { type Log, silentLog } from "../../../server/lib/log.ts";

const nightly = { schedule: "0 3 * * *", tag: "canary", keep: 2 };

function scheduled(build: (name: string, tag: string, signal: AbortSignal) => Promise<void>) {
  const told: string[] = [];
  const tasks = new Map<string, () => Promise<void>>();
  const log: Log = { ...silentLog, error: (fields) => void told.push(`error ${JSON.stringify(fields)}`) };
  const schedules = createImageSchedules({
    config: { images: { "debian-13": nightly, tiny: { ...nightly, schedule: "0 4 * * *" } } },
    images: {
      collect: async ({ name, keep }) => {
        told.push(`collect ${name} ${keep}`);
        return { dryRun: false, lines: [], changed: [], freedBytes: 0 };
      },
    },
    build: async (name, tag, signal) => {
      told.push(`build ${name} ${tag}`);
      await build(name, tag, signal);
      told.push(`built ${name}`);
    },
    log,
    schedule: (expression, task) => {
      tasks.set(expression, task);
      return { destroy: () => void tasks.delete(expression) };
    },
  });
  return { schedules, told, tasks };
}

describe("scheduled builds", () => {
  it("come one after the other, each followed by the removal of what nobody needs", async () => {
    const { schedules, told, tasks } = scheduled(() => new Promise((resolve) => setImmediate(resolve)));
    await schedules.start();
    await Promise.all([...tasks.values()].map((task) => task()));
    assert.deepEqual(told, [
      "build debian-13 canary",
      "built debian-13",
      "collect debian-13 2",
      "build tiny canary",
      "built tiny",
      "collect tiny 2",
    ]);
    await schedules.stop();
    assert.equal(tasks.size, 0);
  });

  it("that fail remove nothing, are told, and keep no other from its turn", async () => {
    const { schedules, told, tasks } = scheduled(async (name) => {
      if (name === "debian-13") throw new Error("the mirror is away");
    });
    await schedules.start();
    await Promise.all([...tasks.values()].map((task) => task()));
    assert.match(told[1] ?? "", /^error .*the mirror is away/);
    assert.deepEqual(told.slice(2), ["build tiny canary", "built tiny", "collect tiny 2"]);
    await schedules.stop();
  });

  it("are ended with the head, and it waits for their end", async () => {
    const { schedules, told, tasks } = scheduled(
      (_, __, signal) =>
        new Promise((_resolve, reject) =>
          signal.addEventListener("abort", () => setImmediate(() => reject(new Error("ended")))),
        ),
    );
    await schedules.start();
    const running = tasks.get("0 3 * * *")?.();
    await Promise.resolve();
    await schedules.stop();
    await running;
    assert.deepEqual(told, ["build debian-13 canary"]);
  });
});
