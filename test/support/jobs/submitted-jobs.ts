import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bootClockMs } from "../../../agent/cluster/gossip/clock.ts";
import { type SubmittedDeps, SubmittedJobs } from "../../../agent/cluster/jobs/submitted.ts";
import { JobLedger } from "../../../agent/cluster/records/ledger.ts";

let place: string | undefined;
let ledgers = 0;

export function ledgerFile(): string {
  if (place === undefined) {
    const made = (place = mkdtempSync(join(tmpdir(), "ledgers-")));
    process.once("exit", () => rmSync(made, { recursive: true, force: true }));
  }
  return join(place, `${(ledgers += 1)}`);
}

export function testLedger(node = "n001", file = ledgerFile()): JobLedger {
  return new JobLedger({
    file,
    node: () => node,
    userName: String,
    nowMs: bootClockMs,
    say: () => undefined,
  });
}

/** The jobs of n001, whose IDs are n001:1, n001:2 and so on. */
export function testJobs(ledger = testLedger(), deps: Partial<SubmittedDeps> = {}): SubmittedJobs {
  let last = 0;
  return new SubmittedJobs({
    node: () => "n001",
    nextId: () => `n001:${(last += 1)}`,
    ledger,
    confirmation: { ask: async () => "silent", signal: () => undefined },
    onOutOfSight: () => undefined,
    hold: () => ({ usedMiB: 0, end: () => undefined }),
    shelter: () => undefined,
    userName: String,
    nowMs: Date.now,
    ...deps,
  });
}
