// Follows the attempts of a machine to boot. `why` and the list of problems both judge a boot by these rules.
import type { BootEvent } from "../../state/model/boot-event.ts";
import { type BootStep, bootSteps, type Phase, stepIndex } from "../../state/model/phase.ts";
import { isAccessRefusal } from "./access-findings.ts";

type RefusalEvent = BootEvent & { kind: "refused" };

/** The attempts that have ended since the node was last up. `step` and `reason` are those of the latest one. */
export type Failures = { count: number; step: BootStep; reason: string | undefined };

/** The state of the current attempt. It is undefined while a node runs, and after it was shut down or switched off. */
export type Progress = {
  bootId: number;
  /** The furthest step of this attempt. */
  step?: BootStep;
  /** When the attempt reached that step. A repeated request is no progress. */
  atMs: number;
  /** The refused request that still blocks the attempt. */
  refusal?: RefusalEvent | undefined;
  /** The error that the node has reported. */
  reason?: string;
  /** The attempt waits in the boot queue, so a loader that gives up there has not failed. */
  isQueued?: boolean;
  /** The machine was reset or powered on, and has sent no request since. */
  isInSelfTest?: boolean;
  /** The head is about to power-cycle the machine. Unlike an administrator's command, that repairs nothing. */
  isRecovering?: boolean;
  failures?: Failures | undefined;
};

/** How long a node may take after each step before it counts as stalled. The limits allow for slow firmware and emulation. */
const patienceMs: Readonly<Record<BootStep, number>> = {
  offered: 30_000,
  loader: 30_000,
  script: 30_000,
  kernel: 60_000,
  initrd: 60_000,
  overlay: 120_000,
  starting: 105_000,
  root: 180_000,
  up: Infinity,
};

/** A server with much memory tests itself for several minutes. */
const selfTestMs = 600_000;

/** This many failed attempts are a loop. A single one may have ended because the machine was switched off. */
const failuresOfLoop = 2;

export function isBootStep(name: string): name is BootStep {
  return (bootSteps as readonly string[]).includes(name);
}

/** Returns the progress after one more event. */
export function progressAfter(
  before: Progress | undefined,
  { bootId, event }: { bootId: number; event: BootEvent },
): Progress | undefined {
  const { kind, atMs } = event;
  if (["up", "returned", "local", "once", "stopping"].includes(kind)) return undefined;
  if (kind === "powered-off" || kind === "powered-on" || kind === "reset") {
    const isRecovering = before?.isRecovering === true;
    const failures = isRecovering ? failuresAfter(before) : undefined;
    return { bootId, atMs, isInSelfTest: true, isRecovering, failures };
  }
  if (event.kind === "recovery") return before && { ...before, isRecovering: event.change === "attempt" };
  if (isAccessRefusal(event)) return before;
  const isNew = before?.bootId !== bootId || isRetryOfLoader(before, event);
  const current: Progress = isNew ? { bootId, atMs, failures: before && failuresAfter(before) } : before;
  if (event.kind === "refused" && event.step !== "credential") return { ...current, refusal: event };
  if (event.kind === "failed") return { ...current, reason: event.message };
  if (kind === "waiting") return { ...current, atMs, isQueued: true };
  if (kind === "image") return { ...current, atMs };
  // The initrd's own DHCP request is no step.
  const isStep = isBootStep(kind) && !(event.kind === "offered" && event.client === "system");
  return isStep ? afterStep(current, kind, atMs) : isNew ? before : current;
}

/** A loader that cannot download or start the kernel fetches its script again, which begins no new boot. */
function isRetryOfLoader({ step = "new" }: { step?: Phase }, { kind }: BootEvent): boolean {
  return kind === "script" && stepIndex(step) > stepIndex("script");
}

function afterStep(current: Progress, step: BootStep, atMs: number): Progress {
  const { bootId, refusal, failures } = current;
  const isServed = refusal !== undefined && stepIndex(step) >= stepIndex(refusal.step as Phase);
  if (!isServed && stepIndex(step) <= stepIndex(current.step ?? "new")) return current;
  const isPastFailures = failures !== undefined && stepIndex(step) > stepIndex(failures.step);
  return {
    bootId,
    step: stepIndex(step) > stepIndex(current.step ?? "new") ? step : (current.step ?? step),
    atMs,
    refusal: isServed ? undefined : refusal,
    failures: isPastFailures ? undefined : failures,
  };
}

/** Counts an attempt that has ended. One that the head has refused or queued is not the machine's failure. */
function failuresAfter({ step, reason, refusal, isQueued, failures }: Progress): Failures | undefined {
  if (step === undefined || isQueued === true || refusal !== undefined) return failures;
  const sameReason = failures?.step === step ? failures.reason : undefined;
  return { count: (failures?.count ?? 0) + 1, step, reason: reason ?? sameReason };
}

/** These facts about a boot are not in its events. */
export type Activity = {
  phase: Phase;
  phaseSinceMs: number;
  /** The time since the node last took a part of a download. */
  downloadIdleMs?: number | undefined;
  /** The node waits in the boot queue, or keeps reporting what it waits for. */
  isWaiting: boolean;
  nowMs: number;
};

/**
 * `retrying`: the attempt before the current one has reported an error. `looping`: several attempts have ended.
 * In both states the current attempt proceeds, but has not yet got further than they did.
 */
export type Course =
  | { state: "proceeding" | "failed" }
  | { state: "refused"; refusal: RefusalEvent }
  | { state: "stalled"; step: BootStep; limitMs: number }
  | { state: "retrying" | "looping"; failures: Failures };

/** Judges a boot that is under way or has failed. */
export function courseOf(progress: Progress | undefined, activity: Activity): Course {
  const { phase, phaseSinceMs, downloadIdleMs = Infinity, isWaiting, nowMs } = activity;
  const { refusal, failures, atMs = phaseSinceMs, isInSelfTest = false } = progress ?? {};
  if (refusal !== undefined && phase !== "failed") return { state: "refused", refusal };
  if (phase === "failed") return { state: "failed" };
  if (isWaiting) return { state: "proceeding" };
  const step = progress?.step ?? (isBootStep(phase) ? phase : "offered");
  const limitMs = isInSelfTest ? selfTestMs : patienceMs[step];
  const isStalled = Math.min(nowMs - atMs, downloadIdleMs) >= limitMs;
  const isLoop = failures !== undefined && failures.count >= failuresOfLoop;
  // A loop through a long self-test is silent most of the time, and stays a loop meanwhile.
  if (isLoop && (!isStalled || step === failures.step)) return { state: "looping", failures };
  if (isStalled) return { state: "stalled", step, limitMs };
  return failures?.reason === undefined ? { state: "proceeding" } : { state: "retrying", failures };
}
