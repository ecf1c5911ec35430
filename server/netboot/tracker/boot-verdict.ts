// Judges a boot that is under way or has failed.
import type { BootEvent } from "../../state/model/boot-event.ts";
import { known, suspected } from "../../state/model/findings.ts";
import { type BootStep, stepIndex } from "../../state/model/phase.ts";
import type { Cause } from "../../state/model/responses/boots.ts";
import {
  type Course,
  courseOf,
  type Failures,
  isBootStep,
  type Progress,
  progressAfter,
} from "./boot-progress.ts";
import { lastEventOf } from "./boot-steps.ts";
import { ago, type Case, type Verdict } from "./case.ts";
import { queueText, describeEvent } from "./event-text.ts";
import { knownCauses, refusalCause } from "./known-causes.ts";
import { currentWait, waitHints } from "./node-findings.ts";
import { mountCauses, type Stop, suspicionOf } from "./stall-causes.ts";

const checkConsole = "check the node's console";

/** Reads all attempts of the case. */
export function courseOfCase(given: Case): { course: Course; progress: Progress | undefined } {
  let progress: Progress | undefined;
  for (const [bootId, events] of [...(given.earlierBoots ?? []), given.events].entries())
    for (const event of events) progress = progressAfter(progress, { bootId, event });
  const isWaiting = given.before !== undefined || currentWait(given) !== undefined;
  return { course: courseOf(progress, { ...given, isWaiting }), progress };
}

export function bootVerdict(given: Case): Verdict {
  const { course, progress } = courseOfCase(given);
  switch (course.state) {
    case "refused":
      return {
        observation: `${given.subject} cannot boot`,
        causes: [refusalCause(given, course.refusal)],
        findings: [
          `the head could not serve boot step "${course.refusal.step}" ${ago(course.refusal.atMs, given)}`,
        ],
        tryNext: ["once that is fixed, wait: the node retries automatically"],
        stuck: true,
      };
    case "failed":
      return hasFailed(given, progress);
    case "stalled":
      return hasStalled(given, course.step, progress);
    case "looping":
      return isLooping(given, course.failures);
    case "retrying":
    case "proceeding":
      return proceeds(given, progress);
  }
}

/** The evidence comes first. The suspects are listed only if nothing is known. */
function explain(given: Case, stop: Stop): { seen: string; causes: Cause[] } {
  const evident = knownCauses(given, stop.step, stop.events);
  if (evident.some(({ certainty }) => certainty === "known")) return { seen: "", causes: evident };
  const { seen, causes } = suspicionOf(given, stop);
  return { seen: `: ${seen}`, causes: [...evident, ...causes] };
}

function hasStalled(given: Case, step: BootStep, progress: Progress | undefined): Verdict {
  const { subject, events, power } = given;
  const last = events.at(-1);
  const start = `${subject} stalled after boot step "${step}", ${ago(progress?.atMs ?? given.phaseSinceMs, given)}`;
  const findings = [
    ...(last === undefined ? [] : [`last event: ${describeEvent(last)}`]),
    ...earlier(progress),
  ];
  if (power === "off")
    return { observation: start, causes: [known("powered-off", "it is powered off")], findings, stuck: true };
  const { seen, causes } = explain(given, { step, events, hasRestarted: progress?.failures?.step === step });
  return { observation: start + seen, causes, findings, tryNext: [checkConsole], stuck: true };
}

/** Returns the events of the latest attempt that has reached `step`. */
function attemptAt(given: Case, step: BootStep): readonly BootEvent[] {
  const boots = [...(given.earlierBoots ?? []), given.events];
  return boots.findLast((events) => lastEventOf(events, step) !== undefined) ?? given.events;
}

function isLooping(given: Case, { count, step, reason }: Failures): Verdict {
  const { seen, causes } =
    reason === undefined
      ? explain(given, { step, events: attemptAt(given, step), hasRestarted: true })
      : { seen: "", causes: reportedCauses(given, step, reason) };
  return {
    observation: `${given.subject} is in a boot loop: ${count} attempts have failed, the last after boot step "${step}"${seen}`,
    causes,
    findings: [
      ...(reason === undefined ? [] : [`the node reported: ${reason}`]),
      `the current attempt: ${position(given)}`,
    ],
    tryNext: [checkConsole],
    stuck: true,
  };
}

/** The node's own error is known, but a problem of the head or of the network that explains it comes first. */
function reportedCauses(given: Case, step: BootStep, reason: string): Cause[] {
  const evident = knownCauses(given, step, given.events);
  const jumbo = given.network?.dropsJumboFrames === true ? mountCauses(given).slice(0, 1) : [];
  const remedy = step === "root" ? [checkConsole] : ["provision status", "provision doctor"];
  return [...evident, known("reported", reason.split("\n")[0] ?? reason, ...remedy), ...jumbo];
}

function hasFailed(given: Case, progress: Progress | undefined): Verdict {
  const reason = given.events.findLast((event) => event.kind === "failed")?.message ?? "no reason reported";
  const isMounted = given.events.some(({ kind }) => kind === "root");
  const stage = isMounted ? "failed to start its image" : "failed to mount its root file system";
  return {
    observation: `${given.subject} ${stage} ${ago(given.phaseSinceMs, given)}`,
    causes: reportedCauses(given, isMounted ? "root" : "starting", reason),
    findings: [`the node reported: ${reason}`, ...earlier(progress)],
    tryNext: ["wait: the node retries automatically within a minute"],
    stuck: true,
  };
}

function proceeds(given: Case, progress: Progress | undefined): Verdict {
  const { subject, before, phase, events } = given;
  const wait = currentWait(given);
  if (before !== undefined)
    return {
      observation: `${subject} is ${queueText(before)}`,
      tryNext: [
        "wait: the node retries automatically; `boot.concurrent` in the configuration sets how many nodes download at the same time",
      ],
      stuck: false,
    };
  if (wait !== undefined)
    return {
      observation: `${subject} is booting: it is waiting for ${wait.waitingFor} (reported ${ago(wait.atMs, given)})`,
      tryNext: waitHints(wait.unlimited, subject),
      stuck: false,
    };
  const findings = earlier(progress);
  const { reason, step } = progress?.failures ?? {};
  if (reason !== undefined && step !== undefined)
    return {
      observation: `${subject} is booting again (step ${stepIndex(phase) + 1} of 9) after a failure`,
      causes: reportedCauses(given, step, reason),
      findings,
      stuck: false,
    };
  const isDownloading =
    (given.downloadIdleMs ?? Infinity) < 10_000 && stepIndex(phase) < stepIndex("overlay");
  const observation = `${subject} is booting: ${position(given)}${isDownloading ? "; a download is in progress" : ""}`;
  // The boot may yet succeed, so the evidence is only a warning.
  const evident = isBootStep(phase) ? knownCauses(given, phase, events) : [];
  const jumbo = given.network?.dropsJumboFrames === true ? mountCauses(given).slice(0, 1) : [];
  const warnings = [...evident, ...jumbo].map(({ id, text, remedy }) => suspected(id, text, ...remedy));
  return {
    observation,
    findings: [...findings, ...warnings.map(({ text }) => text)],
    tryNext: warnings.flatMap(({ remedy }) => remedy),
    stuck: false,
  };
}

function position(given: Case): string {
  const { phase, phaseSinceMs, events } = given;
  const last = events.at(-1);
  const what = last === undefined ? phase : describeEvent(last);
  return `${what}, ${ago(last?.atMs ?? phaseSinceMs, given)} (step ${stepIndex(phase) + 1} of 9)`;
}

function earlier(progress: Progress | undefined): string[] {
  if (progress?.failures === undefined) return [];
  const { count, step, reason } = progress.failures;
  const attempts = count === 1 ? "the previous attempt" : `${count} earlier attempts have failed; the last`;
  return [`${attempts} ended after boot step "${step}"${reason === undefined ? "" : `: ${reason}`}`];
}
