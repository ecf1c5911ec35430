import { existsSync, mkdirSync, readdirSync, readlinkSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** So short that what waits for its next share does not wait long. */
const periodUs = 10_000;

/**
 * Groups of processes that have a known share of a processor each: machines of known speed. They go before all other programs, or these would
 * have of it what they like. Needs root and the cpu controller, of cgroup v1 or v2.
 */
export class ProcessorShares {
  readonly #base: string;
  readonly #groups: string[] = [];
  readonly #second: boolean;

  constructor() {
    const first = "/sys/fs/cgroup/cpu";
    this.#second = !existsSync(first);
    this.#base = this.#second ? "/sys/fs/cgroup" : first;
    if (this.#second) writeFileSync(join(this.#base, "cgroup.subtree_control"), "+cpu");
  }

  /** The group has no CPU limit until one is set. @returns the group's file that takes the numbers of processes */
  make(name: string): string {
    const group = join(this.#base, `provision-bench-${process.pid}-${name}`);
    mkdirSync(group);
    this.#groups.push(group);
    if (this.#second) writeFileSync(join(group, "cpu.weight"), "10000");
    else writeFileSync(join(group, "cpu.shares"), "262144");
    return join(group, "cgroup.procs");
  }

  /** All groups from now on. */
  set(share: number): void {
    const quotaUs = Math.round(share * periodUs);
    for (const group of this.#groups) {
      if (this.#second) writeFileSync(join(group, "cpu.max"), `${quotaUs} ${periodUs}`);
      else {
        writeFileSync(join(group, "cpu.cfs_period_us"), `${periodUs}`);
        writeFileSync(join(group, "cpu.cfs_quota_us"), `${quotaUs}`);
      }
    }
  }

  /** Puts all processes of a network namespace into a group. */
  static fill(file: string, networkOf: string): void {
    for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
      try {
        if (readlinkSync(`/proc/${pid}/ns/net`) === networkOf) writeFileSync(file, pid);
      } catch {
        // It has ended meanwhile.
      }
    }
  }

  dispose(): void {
    for (const group of this.#groups) {
      try {
        rmdirSync(group);
      } catch {
        // What is in it ends with the rack; the next bench makes groups of its own.
      }
    }
  }
}
