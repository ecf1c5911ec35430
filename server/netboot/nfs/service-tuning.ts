// Gives the machine's nfs-server.service the head's threads and times, which it reads at its next start.
import { mkdirSync } from "node:fs";
import path from "node:path";
import { readOrEmpty, replaceFile } from "../../base/os/files.ts";
import type { Run } from "./backend.ts";
import { controlDirectory, graceSeconds } from "./kernel-plan.ts";

/** nfs-utils reads this directory in the order of strverscmp(3), and the last value counts. The zeros put this file first. */
export const tuningFile = "/etc/nfs.conf.d/0000-provision.conf";

/** The kernel's default for the lease and for the grace period. */
const defaultSeconds = 90;

export type Tuning = { threads: number; leaseSeconds: number; hasOtherExports: boolean };

/**
 * Other clients have no agent that notices a restart early, so they keep at least the default times. Linux renews the longest lease
 * after 80 s, which is within the default grace period.
 */
function tuningText({ threads, leaseSeconds, hasOtherExports }: Tuning): string {
  return [
    "# Written by Provision's head. To override a value, set it in /etc/nfs.conf or in another file of this directory.",
    "[nfsd]",
    `threads = ${threads}`,
    `lease-time = ${hasOtherExports ? Math.max(leaseSeconds, defaultSeconds) : leaseSeconds}`,
    // The kernel keeps a time until it gets another, so the default is stated too.
    `grace-time = ${hasOtherExports ? defaultSeconds : graceSeconds}`,
    "# This directory overrides /etc/nfs.conf, so that file is read again.",
    "include = -/etc/nfs.conf",
    "",
  ].join("\n");
}

export function writeTuning(file: string, tuning: Tuning): void {
  const text = tuningText(tuning);
  if (readOrEmpty(file) === text) return;
  mkdirSync(path.dirname(file), { recursive: true });
  replaceFile(file, text, { mode: 0o644 });
}

/** The keys of nfs.conf(5), with the control files that hold their values in the running server. */
const controlFiles = { threads: "threads", "lease-time": "nfsv4leasetime", "grace-time": "nfsv4gracetime" };

/** Describes each value that the running server gets only when it is restarted. Only root can read the present values. */
export async function pendingValues(run: Run, control = controlDirectory): Promise<string[]> {
  const pending: string[] = [];
  for (const [key, file] of Object.entries(controlFiles)) {
    const present = readOrEmpty(path.join(control, file)).trim();
    const { exitCode, output } = await run({ file: "nfsconf", args: ["--get", "nfsd", key] });
    const next = output.trim();
    if (exitCode === 0 && /^\d+$/.test(next) && present !== "" && next !== present)
      pending.push(`${key} ${next} (now ${present})`);
  }
  return pending;
}
