import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { databaseFile } from "../../../server/state/store/state-files.ts";
import { clientAddress, createHeadPair, type HeadPair, lastLogLines, type PairMachine } from "./head-pair.ts";
import { type Fault, faults, prepareForFaults } from "./pair-faults.ts";
import type { Observed } from "./pair-observer-driver.ts";
import { type Random, seededRandom, testSeed } from "../general/seed.ts";
import { until } from "../general/until.ts";

/** Each request adds this many nodes, so that a partial change would show. */
const nodesPerChange = 2;

/** Changes a pair continuously, and records what its clients are told. */
class History {
  /** The names of the changes that a head has acknowledged. */
  readonly changes: string[] = [];
  readonly leases: { mac: string; ip: string }[] = [];
  /** The MAC addresses that responded to the same ARP request, whenever they changed. */
  readonly holders: string[][] = [];
  readonly #stopped = new AbortController();
  readonly #writers: Promise<void>[];
  readonly #observer;
  #sent = 0;

  constructor({ rack, heads }: HeadPair) {
    const driver = join(import.meta.dirname, "pair-observer-driver.ts");
    const argv = [process.execPath, driver, clientAddress, "10.77.0.1"];
    this.#observer = rack.spawn(rack.client("client"), argv, { buffer: false, stderr: "inherit" });
    createInterface({ input: this.#observer.stdout as NodeJS.ReadableStream }).on("line", (line) => {
      const observed = JSON.parse(line) as Observed;
      if ("lease" in observed) this.leases.push(observed.lease);
      else this.holders.push(observed.holders);
    });
    // Both heads get requests at all times, so that a deposed head has the chance to acknowledge one.
    this.#writers = heads.map((head) => this.#write(head));
  }

  /** Waits until another change and another lease have been acknowledged. */
  async progress(): Promise<void> {
    const [changes, leases] = [this.changes.length, this.leases.length];
    await until("a change and a lease", () => this.changes.length > changes && this.leases.length > leases);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#observer.kill();
    await Promise.all([...this.#writers, this.#observer]);
  }

  async #write(head: PairMachine): Promise<void> {
    while (!this.#stopped.signal.aborted) {
      const number = ++this.#sent;
      const each = Array.from(
        { length: nodesPerChange },
        (_, index) => 256 + number * nodesPerChange + index,
      );
      const byte = (value: number): string => (value & 255).toString(16).padStart(2, "0");
      const request = {
        range: `c${number}-n[1-${nodesPerChange}]`,
        macs: [each.map((value) => `52:54:01:00:${byte(value >> 8)}:${byte(value)}`)],
        ip: each.map((value) => `10.77.${value >> 8}.${value & 255}`),
      };
      await head.call("POST", "/api/v1/nodes", request, 20_000).then(
        () => this.changes.push(`c${number}`),
        () => undefined,
      );
      await sleep(400);
    }
  }
}

/** With `holdMs` the fault ends after that time. Otherwise it lasts until the pair works in spite of it. */
export type Step = { fault: Fault; target: "active" | "standby" | "witness"; holdMs?: number | undefined };

/** Yields the faults in shuffled rounds. Most hit the active head, and some end early, at any moment of the takeover. */
function* randomSteps(): Generator<Step, never> {
  const random = seededRandom();
  for (;;) {
    const shuffled = faults
      .map((fault) => ({ fault, order: random() }))
      .toSorted((left, right) => left.order - right.order);
    for (const { fault } of shuffled) {
      const [who, isBrief, holdMs] = [random(), random() < 0.4, random() * 4000];
      const target = who < 0.7 ? "active" : who < 0.85 || fault.headsOnly ? "standby" : "witness";
      yield { fault, target, holdMs: isBrief ? holdMs : undefined };
    }
  }
}

/** The series is cut into this many files, so that each stays within the time limit of a job. */
const seriesParts = 4;

/** Declares the test of one part of the series of faults, counted from 1. `PROVISION_TEST_SEED` selects the series. */
export function testFaultSeries(part: number): void {
  const count = Math.ceil(Number(process.env["PROVISION_TEST_FAULTS"] ?? 200) / seriesParts);
  const steps = randomSteps()
    .drop((part - 1) * count)
    .take(count);
  test(`a pair loses no acknowledged change or lease in ${count} faults, and only one head has the address`, (t) =>
    checkFaults(t, steps));
}

/** Injects faults into a pair under load, and checks the recorded history. */
export async function checkFaults(t: TestContext, steps: Iterable<Step>): Promise<void> {
  const random = seededRandom();
  const unmounts: (() => void)[] = [];
  const unmount = (): void => unmounts.splice(0).forEach((each) => each());
  t.after(unmount);
  process.once("exit", unmount);
  // The leases must outlast the test and its clock steps. No client uses NFS, whose server would restart in each takeover.
  const pair = await createHeadPair(t, { leaseSeconds: 86_400, nfsBackend: "none" });
  unmounts.push(...[...pair.heads, pair.witness].map(prepareForFaults));
  await pair.ready();
  const history = new History(pair);
  const done: string[] = [];
  try {
    await history.progress();
    for (const step of steps) {
      done.push(`${step.fault.name} of the ${step.target}${step.holdMs === undefined ? "" : ", briefly"}`);
      await runStep(step, pair, history, random);
      assert.deepEqual(
        history.holders.filter((macs) => macs.length > 1),
        [],
        "two heads responded for the address",
      );
    }
  } catch (error) {
    t.diagnostic(lastLogLines(pair.heads));
    throw error;
  } finally {
    await history.stop();
    t.diagnostic(`seed ${testSeed}: ${done.join("; ")}`);
  }
  const takeovers = pair.heads.flatMap(({ log }) => log.match(/"the head serves"/g) ?? []).length - 1;
  t.diagnostic(`${history.changes.length} changes, ${history.leases.length} leases, ${takeovers} takeovers`);
  await checkState(pair, history);
}

async function runStep(
  { fault, target, holdMs }: Step,
  pair: HeadPair,
  history: History,
  random: Random,
): Promise<void> {
  const machines = { ...(await pair.ready()), witness: pair.witness };
  const end = await fault.inject(machines[target], { pair, random });
  if (holdMs !== undefined) await sleep(holdMs);
  else {
    if (target === "active" && fault.deposes)
      await until("a takeover", () => machines.standby.state === "active");
    // Other faults need some time to take effect.
    else await sleep(2000);
    await history.progress();
  }
  await end();
  await pair.ready();
  await history.progress();
}

async function checkState(pair: HeadPair, history: History): Promise<void> {
  const { active, standby } = await pair.ready();
  const list = async <Item>(path: string): Promise<Item[]> => {
    let items: Item[] | undefined;
    // A busy machine can cause one more takeover.
    await until(path, async () => {
      const head = (await pair.ready()).active;
      items = (await head.call<{ items: Item[] }>("GET", `${path}?all=true`).catch(() => undefined))?.items;
      return items !== undefined;
    });
    return items ?? [];
  };
  const nodes = (await list<{ name: string }>("/api/v1/brief-nodes")).map(({ name }) => name);
  const changes = Map.groupBy(nodes, (name) => name.split("-")[0]);
  assert.deepEqual(
    history.changes.filter((name) => !changes.has(name)),
    [],
    "acknowledged changes are lost",
  );
  assert.deepEqual(
    [...changes.values()].filter(({ length }) => length !== nodesPerChange),
    [],
    "changes are incomplete",
  );

  const twice = [...Map.groupBy(history.leases, ({ ip }) => ip).values()].filter(
    (all) => new Set(all.map(({ mac }) => mac)).size > 1,
  );
  assert.deepEqual(twice, [], "addresses were leased twice");
  const leases = new Map(
    (await list<{ ip: string; mac: string }>("/api/v1/leases")).map(({ ip, mac }) => [ip, mac]),
  );
  assert.deepEqual(
    history.leases.filter(({ ip, mac }) => leases.get(ip) !== mac),
    [],
    "acknowledged leases are lost",
  );
  assert.ok(
    history.holders.some((macs) => macs.length === 1),
    "the observer saw no ARP reply",
  );

  // After a handover, the standby's copy must have what the active head had in its memory and in its database.
  await active.stop();
  await until("a takeover", () => standby.state === "active");
  await standby.stop();
  const [first, second] = [active, standby].map(storedNodes);
  assert.deepEqual(first, second);
  assert.deepEqual(first?.map(({ name }) => name).toSorted(), nodes.toSorted());
}

function storedNodes({ member }: PairMachine): Record<string, unknown>[] {
  using database = new DatabaseSync(databaseFile(member.stateDirectory));
  return database.prepare("select * from nodes join node_ports on node_id = id order by id").all();
}
