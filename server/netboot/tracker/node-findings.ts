import { type NodeProblem, problemText } from "../../../common/contract.ts";
import type { UnlimitedWait } from "../../../common/readiness.ts";
import { formatRoundedDuration } from "../../../common/time.ts";
import { crashCheck } from "../../state/model/recovery.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";

/** What a booting node last reported that it is waiting for, after it mounted its root file system. */
export type BootWait = { waitingFor: string; atMs: number; unlimited?: UnlimitedWait };

export type NodeCondition = {
  ip: string;
  problems: readonly NodeProblem[];
  wait: BootWait | undefined;
  nowMs: number;
};

/** A node's report of what it is waiting for is out of date after this time. A waiting node repeats the report at least every 15 s. */
export const waitValidMs = 120_000;

/** Returns the kind of a recently reported wait, if the agent waits for that without a time limit. */
export function unlimitedWaitOf(wait: BootWait | undefined, nowMs: number): UnlimitedWait | undefined {
  return wait === undefined || nowMs - wait.atMs > waitValidMs ? undefined : wait.unlimited;
}

/** Adds what the node reports about itself to the diagnosis of its boot. */
export function withNodeFindings(answer: WhyResponse, condition: NodeCondition): WhyResponse {
  return answer.phase === "root" ? withWait(answer, condition) : withProblems(answer, condition);
}

function withWait(answer: WhyResponse, { wait, nowMs }: NodeCondition): WhyResponse {
  if (wait === undefined) return answer;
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

function withProblems(answer: WhyResponse, { ip, problems }: NodeCondition): WhyResponse {
  if (problems.length === 0) return answer;
  const count = `${problems.length} problem${problems.length === 1 ? "" : "s"}`;
  const hints = problems.flatMap(
    ({ kind, subject }) =>
      hintFor(kind === "check" && subject === crashCheck ? subject : kind, answer.subject, ip) ?? [],
  );
  return {
    ...answer,
    summary: `${answer.summary}; it reports ${count}`,
    findings: [...answer.findings, ...problems.map(problemText)],
    tryNext: [...new Set([...answer.tryNext, ...hints])],
  };
}

function hintFor(kind: string, node: string, ip: string): string | undefined {
  return new Map([
    ["mount", "provision status    (shows the state of the NFS server)"],
    ["nfs", `ssh root@${ip} findmnt -t nfs,nfs4    (shows the server of each mount)`],
    [
      "root",
      `provision reboot ${node}    (if the damage returns, rebuild the image with provision build-image --force)`,
    ],
    [
      "filesystem",
      `provision logs ${node}    (shows the kernel's errors; a reboot checks and mounts the file system)`,
    ],
    [
      "disk",
      `provision show-node ${node}    (shows what each disk holds; see the manual's storage.md before you replace one)`,
    ],
    ["hardware", `provision health accept ${node}    (if the change is intended)`],
    [
      "nic",
      `provision health accept ${node}    (if the unused NIC has the right cable; then reboot the node)`,
    ],
    ["gpu", `ssh root@${ip} dmesg    (shows why the driver has not loaded or has lost the GPU)`],
    ["check", `provision show-node ${node} --origins    (shows the command of each health check)`],
    [crashCheck, `provision undrain ${node}    (if the cause of its crashes has been removed)`],
    ["disk-space", `ssh root@${ip} df    (with -i, it shows the inodes)`],
    ["clock", `ssh root@${ip} date    (if it is right, correct the head's clock)`],
    ["unit", `ssh root@${ip} systemctl status --failed`],
    ["account", "change the ID or the name on the head (usermod, groupmod), or in the image"],
    ["file", `provision show-node ${node} --origins    (shows the node's files and where they are set)`],
  ]).get(kind);
}
