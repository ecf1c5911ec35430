import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { StorageConfig } from "../../../common/contract.ts";
import type { GuestCalls } from "../storage/storage-guest-driver.ts";
import type { GuestDisk, StorageGuest } from "../storage/storage-guest.ts";
import { scaled } from "../general/time-limit.ts";

export type Shape = { level: number; devices: number };
export type KernelArray = ReturnType<GuestCalls["arrays"]>[number];

/** A node with the array `safe` under /data, its agent, and an administrator who does what the reports advise. */
export class RaidNode {
  readonly guest: StorageGuest;
  readonly config: StorageConfig;
  readonly log: (line: string) => void;
  isGrowing = false;
  #disks = 0;

  constructor(guest: StorageGuest, { level, devices }: Shape, log: (line: string) => void) {
    this.guest = guest;
    this.log = log;
    this.config = {
      mark: "ab".repeat(32),
      disks: { all: { bus: "scsi", count: devices } },
      arrays: { safe: { level, disks: ["all"], spares: [] } },
      filesystems: { "/data": { on: { array: "safe" }, type: "ext4", options: [], scratch: false } },
    };
  }

  /** Replaces the guest's disks by used ones, and boots with a request to wipe them. */
  async install(): Promise<GuestDisk[]> {
    await this.guest.reset();
    while (this.#disks < this.config.disks.all.count) await this.addDisk({ used: true });
    const disks = [...this.guest.attached];
    await this.boot(disks);
    return disks;
  }

  addDisk(disk: Partial<GuestDisk> = {}): Promise<GuestDisk> {
    return this.guest.addDisk({ serial: `SN${100 + this.#disks++}`, bytes: 24 * 2 ** 20, ...disk });
  }

  async powerOn(): Promise<void> {
    await this.guest.powerOn();
    await this.#slowDownSync();
  }

  async boot(wiped: GuestDisk[] = []): Promise<void> {
    await this.powerOn();
    await this.setup(wiped);
  }

  async shutDown(): Promise<void> {
    await this.guest.call("sh", "umount /data; mdadm --stop --scan");
    await this.guest.cutPower();
  }

  async reboot(wiped: GuestDisk[] = []): Promise<void> {
    await this.shutDown();
    await this.boot(wiped);
  }

  async setup(wiped: GuestDisk[] = []): Promise<void> {
    const disks = wiped.map(({ serial, bytes }) => ({ serial, bytes }));
    const config = { ...this.config, ...(disks.length > 0 && { wipe: { id: "1", disks } }) };
    for (const line of await this.guest.call("setup", config)) this.log(`    ${line}`);
  }

  /** Runs the storage setup as often as the agent would. */
  async runAgent(): Promise<void> {
    for (let runs = 0; await this.guest.call("wantsSetup"); runs++) {
      assert.ok(runs < 8, "the agent starts the storage setup again and again");
      await this.setup();
    }
  }

  async array(): Promise<KernelArray | undefined> {
    return (await this.guest.call("arrays"))[0];
  }

  /** Lets the current sync reach a fraction of the array. By default, finishes it and each sync that the agent starts afterwards. */
  async sync(fraction = Infinity): Promise<void> {
    await this.guest.setSyncSpeed(fraction < 1 ? 3000 : 1_000_000);
    const deadline = performance.now() + scaled(180_000);
    for (let quiet = 0; quiet < 2; await sleep(150)) {
      const { action = "idle", progress = 0 } = (await this.array()) ?? {};
      if (progress >= fraction) break;
      assert.ok(performance.now() < deadline, `the ${action} does not end`);
      quiet = action === "idle" ? quiet + 1 : 0;
      if (quiet === 1) await this.runAgent();
    }
    await this.#slowDownSync();
  }

  /** Makes a sync last until a test lets it finish. A reshape must go faster, because reads wait for it. */
  #slowDownSync(): Promise<void> {
    return this.guest.setSyncSpeed(this.isGrowing ? 1500 : 30);
  }

  /** Starts a scrub with the command of the scrub timer. md refuses it during another sync. */
  async scrub(): Promise<void> {
    await this.guest.call("sh", "mdadm --misc --action=check /dev/md/safe");
  }

  /** Returns the report's errors, one on each line. */
  async errors(): Promise<string> {
    const { refusals } = await this.guest.call("report");
    return refusals.map(({ subject, reason }) => `${subject}: ${reason}`).join("\n");
  }

  /** Runs the commands that the report prints. Returns false if it has none. */
  async followAdvice(): Promise<boolean> {
    const text = await this.errors();
    const serials = await this.guest.call("serials");
    const named = new Set(
      [...text.matchAll(/wipe-disks NODE --disk (\w+)/g)].map(([, name]) => serials[name] ?? name),
    );
    const wiped = [...this.guest.attached].filter(({ serial }) => named.has(serial));
    const commands = [...text.matchAll(/run: (.*)/g)].map(([, command]) => command);
    const reboots = wiped.length > 0 || text.includes("reboot the node");
    if (commands.length === 0 && !reboots) return false;
    this.log(`  advice: ${text}`);
    for (const command of commands) this.log(`    ${await this.guest.sh(command)}`);
    if (reboots) await this.reboot(wiped);
    await this.runAgent();
    return true;
  }
}
