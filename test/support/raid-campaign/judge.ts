import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { GuestDisk } from "../storage/storage-guest.ts";
import type { KernelArray, RaidNode, Shape } from "./raid-node.ts";
import type { SyncedData } from "./synced-data.ts";

const statesOfAction = {
  resync: ["building"],
  recover: ["rebuilding"],
  check: ["checking"],
  repair: ["checking"],
  reshape: ["reshaping"],
};

const inSync = (array: KernelArray | undefined): KernelArray["members"] =>
  array?.members.filter(({ serial, state }) => serial !== undefined && state.includes("in_sync")) ?? [];

/** Knows which disks hold the data, and checks the node against that. It uses none of the agent's rules. */
export class Judge {
  /** The slot of each disk that holds current data, by serial number. */
  readonly slots = new Map<string, number>();
  readonly #node: RaidNode;
  readonly #data: SyncedData;
  readonly #shape: Shape;

  constructor(node: RaidNode, data: SyncedData, shape: Shape) {
    this.#node = node;
    this.#data = data;
    this.#shape = { ...shape };
  }

  /** Returns true if the level keeps all data without these disks. */
  survives(lost: readonly GuestDisk[]): boolean {
    const { level, devices } = this.#shape;
    const left = [...this.slots].filter(([serial]) => !lost.some((disk) => disk.serial === serial));
    if (level === 10) return new Set(left.map(([, slot]) => slot >> 1)).size === devices / 2;
    return left.length >= { 1: 1, 5: devices - 1, 6: devices - 2 }[level];
  }

  get isDegraded(): boolean {
    return this.slots.size < this.#shape.devices;
  }

  /** Checks a node that has enough disks: all data is there, writes work, and the report agrees with the kernel. */
  async expectWorking(): Promise<void> {
    await this.#node.runAgent();
    assert.equal(
      await this.#unreadableBlocks(),
      0,
      "synced data is lost although the level allows for the faults",
    );
    assert.ok(await this.#data.write(8), "a write failed");
    await this.#node.runAgent();
    const { array, report } = await this.#steadyView();
    const members = inSync(array);
    const dropped = [...this.slots.keys()].filter(
      (serial) => !members.some((each) => each.serial === serial),
    );
    assert.deepEqual(dropped, [], "sound disks have left the array");
    for (const { serial, slot } of members) this.slots.set(serial, Number(slot));
    this.#shape.devices = array.devices;
    const [{ state, working, devices }] = report.arrays;
    this.#node.log(`  ${state}, ${working} of ${devices}, ${array.policy}`);
    assert.deepEqual([working, devices], [members.length, array.devices], "the report miscounts the disks");
    const states = [...(statesOfAction[array.action] ?? []), ...(this.isDegraded ? ["degraded"] : [])];
    if (states.length === 0) states.push(array.needsResync ? "building" : "clean");
    assert.ok(states.includes(state), `the report says ${state}, but the kernel ${JSON.stringify(array)}`);
    assert.ok(report.filesystems[0].mounted, "the report says that /data is not mounted");
  }

  /** Checks a repaired array: a scrub finds correct parity, RAID 5 has its log, and the report has no error about the array. */
  async expectSound(): Promise<void> {
    const { level } = this.#shape;
    if (level === 5 || level === 6) {
      await this.#node.scrub();
      await this.#node.sync();
      const { mismatches, policy } = await this.#node.array();
      assert.equal(mismatches, 0, "the parity is wrong");
      assert.equal(policy, level === 5 ? "ppl" : "bitmap", "the array is not protected against power cuts");
    }
    assert.equal(await this.#node.errors(), "", "a repaired array still has errors");
  }

  /** Checks a node that has lost too many disks: no read gives wrong data, and the report shows the failure. */
  async expectFailed(): Promise<void> {
    await this.#unreadableBlocks();
    await this.#node.runAgent();
    const [{ state }] = (await this.#node.guest.call("report")).arrays;
    this.#node.log(`  ${state}: ${await this.#node.errors()}`);
    assert.match(state, /^(?:failed|absent)$/, `the report calls a failed array ${state}`);
  }

  async #unreadableBlocks(): Promise<number> {
    const { unreadable, wrong } = await this.#data.read();
    assert.equal(wrong, 0, `${wrong} synced blocks are wrong, without an error`);
    return unreadable;
  }

  /** Returns a report during which the array did not change. */
  async #steadyView() {
    const outline = (array) => [array.action, array.needsResync, array.members];
    for (;;) {
      const array = await this.#node.array();
      const report = await this.#node.guest.call("report");
      if (isDeepStrictEqual(outline(array), outline(await this.#node.array()))) return { array, report };
    }
  }
}
