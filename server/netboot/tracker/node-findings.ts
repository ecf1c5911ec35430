import type { UnlimitedWait } from "../../../common/readiness.ts";
import { formatRoundedDuration } from "../../../common/time.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";

/** What a booting node last reported that it is waiting for, after it mounted its root file system. */
export type BootWait = { waitingFor: string; atMs: number; unlimited?: UnlimitedWait };

/** A node's report of what it is waiting for is out of date after this time. A waiting node repeats the report at least every 15 s. */
export const waitValidMs = 120_000;

/** Returns the kind of a recently reported wait, if the agent waits for that without a time limit. */
export function unlimitedWaitOf(wait: BootWait | undefined, nowMs: number): UnlimitedWait | undefined {
  return wait === undefined || nowMs - wait.atMs > waitValidMs ? undefined : wait.unlimited;
}

/** Adds what a booting node waits for to the diagnosis of its boot. */
export function withWait(answer: WhyResponse, wait: BootWait | undefined, nowMs: number): WhyResponse {
  if (wait === undefined || answer.phase !== "root") return answer;
  const ageMs = Math.max(0, nowMs - wait.atMs);
  const age = `${formatRoundedDuration(ageMs)} ago`;
  const text = `waiting for ${wait.waitingFor}`;
  if (ageMs > waitValidMs)
    return { ...answer, findings: [...answer.findings, `at its last report, ${age}, the node was ${text}`] };
  return {
    ...answer,
    summary: `${answer.subject} is booting: it is ${text} (reported ${age})`,
    steps: answer.steps.map((step) => (step.step === "up" ? { ...step, state: "waiting", text } : step)),
    tryNext: waitHints(unlimitedWaitOf(wait, nowMs), answer.subject),
  };
}

function waitHints(kind: UnlimitedWait | undefined, node: string): string[] {
  if (kind === undefined) return ["wait, or check the node's console"];
  const hints = {
    mount: [
      "provision status    (shows the state of the head's NFS server; the node retries the mount)",
      `provision show-node ${node} --origins    (shows the node's mounts and where they are set)`,
    ],
    check: [`provision show-node ${node} --origins    (shows the check's command; the node repeats it)`],
    unknown: [],
  };
  return [...hints[kind], `provision reboot ${node}    (applies corrected settings)`];
}
