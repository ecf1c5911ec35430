import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { frame } from "../../../agent/cluster/local/frames.ts";
import { RecordDelivery } from "../../../agent/cluster/records/delivery.ts";
import { listEnded } from "../../../agent/cluster/records/ended.ts";
import { JobLedger } from "../../../agent/cluster/records/ledger.ts";
import { RecordSearch } from "../../../agent/cluster/records/search.ts";
import { waitForJobs } from "../../../agent/cluster/records/wait.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { jobRequestSchema } from "../../../server/state/model/node-reports.ts";
import { JobRecordStore } from "../../../server/state/store/job-record-store.ts";
import { openCore } from "../../../server/wiring/core.ts";
import { JobRecords } from "../../../server/workload/jobs/records.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { configIn } from "../head/head-config.ts";
import { inventoryCommands } from "../inventory/inventory.ts";

export const [ada, bob] = [1000, 1001];

const overWire = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T;

/** A head with its database, and the nodes `n1` to `n3` with the agent's ledger. Time passes only through `pass`. */
export async function recordsScene(t: TestContext, retained?: number) {
  const directory = temporaryDirectory(t);
  const core = await openCore(configIn(directory), { log: silentLog });
  t.after(() => core.close());
  const inventory = inventoryCommands(core.useCases);
  await inventory.addNodes({ range: "n[1-3]", macs: ["52:54:00:00:00:01+"] });
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const state = { nowMs: 1e6, isHeadAway: false, requests: 0, busy: 0, phases: new Map<string, string>() };
  const monotonic = { nowMs: () => state.nowMs };
  const clock = { nowMs: () => 1.8e12 + state.nowMs };
  const startHead = () =>
    new JobRecords({
      store: new JobRecordStore(core.database),
      directory: core.directory,
      tracker: { stateOf: ({ name }) => ({ phase: state.phases.get(name) ?? "up" }) },
      clock,
      monotonic,
      retained,
    });
  let head = startHead();
  const said: string[] = [];
  const running = new Map<string, { handlers: Map<string, Function>; delivery: RecordDelivery }>();
  const cutOff = new Set<string>();

  const startAgent = (name: string) => {
    const node = core.directory.byName(name) ?? assert.fail(name);
    const say = (line: string) => void said.push(line);
    const askHead = async (request) => {
      state.requests += 1;
      if (state.isHeadAway || cutOff.has(name)) throw new Error("no response");
      state.busy += 1;
      const response = head.answer(node, jobRequestSchema.parse(overWire(request)));
      return overWire(await response.finally(() => (state.busy -= 1)));
    };
    const handlers = new Map<string, Function>();
    const open = async (peer: string, kind: string, hello: object) => {
      const handler = running.get(peer)?.handlers.get(kind) ?? assert.fail("not running");
      const channel = { end: () => undefined };
      const send = (type, bytes) => void setImmediate().then(() => channel.onMessage(type, bytes));
      handler({ send, end: () => undefined }, Buffer.from(JSON.stringify(hello)));
      return channel;
    };
    const common = { node: () => name, nowMs: monotonic.nowMs, say, askHead };
    const userName = (uid: number) => (uid === ada ? "ada" : "bob");
    const ledger = new JobLedger({ ...common, file: join(directory, `${name}.records`), userName });
    const delivery = new RecordDelivery({ ...common, ledger, isHead: false });
    const search = new RecordSearch({
      ...common,
      ledger,
      peers: { open, handle: (kind, handler) => handlers.set(kind, handler) },
      members: () =>
        ["n1", "n2", "n3"].filter((each) => running.has(each)).map((each) => ({ id: each, name: each })),
      nowMs: clock.nowMs,
      ledgerNowMs: monotonic.nowMs,
    });
    running.set(name, { handlers, delivery });
    const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
    return {
      ledger,
      askHead,
      /** Opens a job and returns its ID. */
      submit: (number: number | string, fields = {}) => {
        const id = `${name}:${number}`;
        ledger.open({
          id,
          uid: ada,
          command: ["/opt/simulate", "secret"],
          directory: "/home/ada",
          detached: true,
          ...fields,
        });
        return id;
      },
      /** Returns what the client has received so far. */
      mps: (request: object, uid = ada, session = 7) => {
        const result = { stdout: "", stderr: "", status: undefined, again: undefined };
        const send = (type: number, payload) => {
          if (type === frame.text) result.stdout += payload;
          if (type === frame.note) result.stderr += payload;
          if (type === frame.done) result.status = payload[0];
          if (type === frame.request) result.again = JSON.parse(payload);
        };
        const connection = { caller: { uid }, send, hangUp: () => undefined };
        void (request.kind === "wait"
          ? waitForJobs(connection, request, { search, ledger, sessionOf: () => session, sleep })
          : listEnded(connection, request, search));
        return result;
      },
    };
  };

  const stopAgent = async (name: string, leaving = false) => {
    await running.get(name)?.delivery.close({ leaving });
    running.delete(name);
  };

  const settle = async () => {
    for (let quiet = 0; quiet < 30; quiet = state.busy > 0 ? 0 : quiet + 1) await setImmediate();
  };

  return {
    state,
    inventory,
    said,
    cutOff,
    startAgent,
    stopAgent,
    /** Ends the agent without a last report, and removes what it had in RAM. */
    powerOff: async (name: string) => {
      await stopAgent(name);
      rmSync(join(directory, `${name}.records`), { force: true });
      state.phases.set(name, "lost");
    },
    restartHead: () => void (head = startHead()),
    pass: async (totalMs: number) => {
      const stepMs = Math.max(100, totalMs / 40);
      await settle();
      for (let passedMs = 0; passedMs < totalMs; passedMs += stepMs) {
        state.nowMs += stepMs;
        t.mock.timers.tick(stepMs);
        await settle();
        if (!state.isHeadAway) await head.check();
      }
    },
    records: (filter = {}, role = "admin") =>
      head.list({ name: "test", role }, { limit: 100_000, ...filter }),
    /** Returns `ID result` for each record on the head. */
    results: async () =>
      (await head.list({ name: "test", role: "admin" }, { limit: 100 }))
        .map(({ id, state: each, outcome }) => `${id} ${outcome ?? each}`)
        .sort(),
  };
}

/** Passes a detached job from one machine to another, as their agents do. */
export function handOver(
  id: string,
  from: { ledger: JobLedger },
  to: { ledger: JobLedger },
  node: string,
): void {
  to.ledger.adopt(overWire(from.ledger.ticket(id)));
  from.ledger.handOver(id, node);
}
