// This program runs in the guest of storage-guest.ts, and serves its calls on the second serial port.
import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { ReadStream } from "node:tty";
import { listOrEmpty, readText } from "../../../agent/lib/files.ts";
import { agentCalls } from "./storage-guest-agent.ts";

const blockBytes = 4096;

/** O_DIRECT needs aligned memory, and V8 gives a resizable buffer its own pages. */
const block = Buffer.from(new ArrayBuffer(blockBytes, { maxByteLength: blockBytes }));

/** Calls `use` with a descriptor that bypasses the page cache. Returns undefined after an error of a system call. */
function direct<T>(path: string, flags: number, use: (descriptor: number) => T): T | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = fs.openSync(path, flags | fs.constants.O_DIRECT);
    return use(descriptor);
  } catch (error) {
    if (error.syscall === undefined) throw error;
    return undefined;
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor);
  }
}

/** Returns the serial number of each disk by its kernel name. */
function serials(): Record<string, string> {
  const names = listOrEmpty("/sys/block").filter((name) => name.startsWith("sd"));
  return Object.fromEntries(
    names.map((name) => [name, readText(`/sys/block/${name}/device/vpd_pg80`)?.slice(4)]),
  );
}

const calls = {
  ...agentCalls,
  serials,

  sh(line: string): { status: number | null; output: string } {
    const { status, stdout } = spawnSync("/bin/sh", ["-c", `exec 2>&1; ${line}`], { encoding: "utf8" });
    return { status, output: stdout.trim() };
  },

  writeFile: (path: string, text: string): void => fs.writeFileSync(path, text),

  /** Waits until the kernel has exactly this many disks, and has read their partition tables. */
  async awaitDisks(count: number): Promise<void> {
    const isProbed = (name: string): boolean => fs.existsSync(`/sys/block/${name}/bdi`);
    for (let last; ; await sleep(50)) {
      const names = Object.keys(serials());
      const event = readText("/sys/kernel/uevent_seqnum");
      if (names.length === count && names.every(isProbed) && event === last) break;
      last = event;
    }
    // Opening a disk waits for a scan of its partitions that is in progress.
    for (const name of Object.keys(serials())) direct(`/dev/${name}`, fs.constants.O_RDONLY, () => true);
  },

  /** Returns the kernel's view of each running array, without using the agent's parsers. */
  arrays() {
    const disks = serials();
    const running = listOrEmpty("/sys/block").filter((name) =>
      fs.existsSync(`/sys/block/${name}/md/degraded`),
    );
    return running.map((device) => {
      const read = (file: string): string => readText(`/sys/block/${device}/md/${file}`) ?? "";
      const members = listOrEmpty(`/sys/block/${device}/md`).filter((name) => name.startsWith("dev-"));
      const [done, all] = read("sync_completed").split("/").map(Number);
      return {
        device,
        state: read("array_state"),
        action: read("sync_action"),
        progress: done / all || 0,
        needsResync: read("resync_start") !== "none",
        policy: read("consistency_policy"),
        devices: Number.parseInt(read("raid_disks")),
        mismatches: Number(read("mismatch_cnt")),
        members: members.map((name) => ({
          serial: disks[name.replaceAll(/^dev-|\d+$/g, "")],
          slot: read(`${name}/slot`),
          state: read(`${name}/state`),
        })),
      };
    });
  },

  /** Fills each numbered block of a file with its tag of 16 hexadecimal digits. Returns true if all of them were synced. */
  writeBlocks: (path: string, blocks: [index: number, tag: string][]): boolean =>
    direct(path, fs.constants.O_WRONLY, (descriptor) => {
      for (const [index, tag] of blocks)
        fs.writeSync(descriptor, block.fill(tag, "hex"), 0, blockBytes, index * blockBytes);
      fs.fsyncSync(descriptor);
      return true;
    }) ?? false,

  /** Returns the tag of each block, "garbage" if it has none, or "error" if it cannot be read. */
  readBlocks: (path: string, indexes: number[]): string[] =>
    direct(path, fs.constants.O_RDONLY, (descriptor) =>
      indexes.map((index) => {
        try {
          const bytes = fs.readSync(descriptor, block, 0, blockBytes, index * blockBytes);
          const repeats = block.compare(block, 8, blockBytes, 0, blockBytes - 8) === 0;
          return bytes === blockBytes && repeats ? block.toString("hex", 0, 8) : "garbage";
        } catch {
          return "error";
        }
      }),
    ) ?? indexes.map(() => "error"),
};

export type GuestCalls = typeof calls;

const input = new ReadStream(fs.openSync("/dev/ttyS1", "r")).setRawMode(true);
const output = fs.openSync("/dev/ttyS1", "w");
const respond = (message: object): void => fs.writeFileSync(output, `${JSON.stringify(message)}\n`);
respond({});
for await (const line of createInterface({ input })) {
  const [name, ...args] = JSON.parse(line);
  try {
    respond({ value: await calls[name](...args) });
  } catch (error) {
    respond({ error: error.stack });
  }
}
