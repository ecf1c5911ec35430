/** The node on which a detached migratable job runs keeps its record. Each move passes that on, and the time limit of any job. */
import { setTimeout as sleep } from "node:timers/promises";
import { type JobReport, shiftTimes } from "../../../common/job-records.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { type DetachedDeps, DetachedJob } from "../jobs/detached-job.ts";
import type { HostedJob } from "./hosted-job.ts";
import type { Handover } from "./protocol.ts";

/** The times in a handover count from its arrival, which is long before the end of a move. */
export type Custody = Handover & { arrivedMs: number };

export function custodyOf(handover: Handover | undefined): Custody | undefined {
  return handover && { ...handover, arrivedMs: bootClockMs() };
}

export function handoverOf(deps: DetachedDeps, { detached, timeLeftMs }: HostedJob): Handover {
  return { ticket: detached && deps.ledger.ticket(detached.facts.id), timeoutMs: timeLeftMs };
}

export function takeCustody(deps: DetachedDeps, job: HostedJob, custody: Custody | undefined): void {
  if (custody?.timeoutMs !== undefined) job.setDeadline(custody.arrivedMs + custody.timeoutMs);
  if (job.description.detached) keepRecord(deps, job, custody);
}

function keepRecord(deps: DetachedDeps, job: HostedJob, custody: Custody | undefined): void {
  const { id, owner, output = "/dev/null" } = job.description;
  const { ticket, arrivedMs = 0 } = custody ?? {};
  const facts = { id, owner, output };
  const detached = new DetachedJob(deps, facts);
  job.detached = detached;
  if (ticket !== undefined) deps.ledger.adopt(shiftTimes(ticket as JobReport, arrivedMs - bootClockMs()));
  deps.ledger.remember(id, { detached: facts });
  void job.ended.then(async () => {
    // The end of the original may be that of a move, whose outcome is not known yet.
    while (job.move !== undefined) await sleep(10);
    return await detached.end(job.result ?? { outcome: "lost" }, job.times);
  });
}
