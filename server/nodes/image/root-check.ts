import { setTimeout as sleep } from "node:timers/promises";
import type { ImageVersion } from "../../state/model/image.ts";
import { fileVersion } from "../../base/os/file-version.ts";
import { findDamage } from "./verity.ts";

/** A failing disk changes no timestamp, so a result expires. */
const validMs = 600_000;

/** A large file takes longer than this. Its result is then ready for a later call. */
const waitMs = 10_000;

type Check = { fileVersion: string; startedAtMs: number; damage: Promise<string | undefined> };

/** Compares root files on the head with their checksums, for nodes that cannot report damage because their agent does not run. */
export class RootFileChecks {
  readonly #checks = new Map<string, Check>();

  /** Describes the damage of a version's root file. Returns undefined if the file is intact or cannot be checked yet. */
  async damageOf(
    { squashfs: file, squashfsBytes = 0, verity }: ImageVersion,
    nowMs: number,
  ): Promise<string | undefined> {
    if (file === undefined || verity === undefined) return undefined;
    const version = fileVersion(file);
    let check = this.#checks.get(file);
    if (check?.fileVersion !== version || nowMs - check.startedAtMs > validMs) {
      check = {
        fileVersion: version,
        startedAtMs: nowMs,
        damage: findDamage(file, verity, squashfsBytes).catch(() => undefined),
      };
      this.#checks.set(file, check);
    }
    // Only the first calls wait, so that a page that refreshes stays responsive.
    const leftMs = Math.max(0, check.startedAtMs + waitMs - nowMs);
    return await Promise.race([check.damage, sleep(leftMs, undefined, { ref: false })]);
  }
}
