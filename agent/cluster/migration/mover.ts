import { architectureOfMember, canRun } from "../../../common/architecture.ts";
import type { Member } from "../../../common/membership.ts";
import { serial } from "../../lib/serial.ts";
import { type Estimate, estimateOf } from "../placement/estimate.ts";
import { costOnTarget } from "./balance.ts";
import type { OpenResource } from "./blockers.ts";
import type { Context } from "./context.ts";
import { criuMissing } from "./criu.ts";
import type { HostedJob } from "./hosted-job.ts";
import { inspectJob } from "./inspect.ts";
import type { FileVerdict } from "./local-files.ts";
import { OutgoingMove, stallLimitMs } from "./outgoing.ts";
import type { MoveCause } from "./protocol.ts";
import { requirementBlocker, unmetRequirement } from "./requirements.ts";
import { TargetHistory } from "./target-history.ts";

/** As many nodes are considered as for a new job, and the best of them are asked in turn. */
const consideredMost = 32;
const askedMost = 8;

export type MoveRequest = {
  cause: MoveCause;
  /** Default: the least loaded nodes. */
  targets?: readonly Member[];
  cores?: number;
  maxCost?: number | undefined;
  /** Whether the job is frozen for the whole move, without a pre-dump. */
  freezesAtOnce?: boolean;
  dryRun?: boolean;
  signal?: AbortSignal;
};

/** `attempted`: a target had accepted the job. */
export type MoveReport =
  | { moved: true; to: string; downtimeMs: number; sentBytes: number }
  | { moved: false; reason: string; attempted: boolean };

/** Returns why a job cannot move to any node, or else the temporary files that would move with it. */
export async function currentVerdict(context: Context, job: HostedJob): Promise<FileVerdict> {
  return (await examine(context, job)).verdict;
}

/** Returns the verdict together with the resources that it is about, since those of a running job change. */
async function examine(
  context: Context,
  job: HostedJob,
): Promise<{ verdict: FileVerdict; open: readonly OpenResource[] }> {
  const blocked = (blocker: string) => ({ verdict: { blocker }, open: [] });
  if (context.own().role === "head")
    return blocked("it runs on the head, whose programs differ from the nodes'");
  if (!context.criu.installed) return blocked(`${context.own().name}: ${criuMissing}`);
  if (job.group === undefined || job.isOver) return { verdict: { trees: [] }, open: [] };
  const resources = await job.group.resources();
  const verdict = await inspectJob(job, resources, context.isShared);
  if ("blocker" in verdict) return blocked(verdict.blocker);
  const { open } = resources;
  const blocker = await requirementBlocker(context, {
    description: job.description,
    open,
    trees: verdict.trees,
  });
  return blocker === undefined ? { verdict, open } : blocked(blocker);
}

/** Returns some of the nodes that accept jobs and have this node's architecture. */
export function candidates(context: Context): { id: number; member: Member; estimate: Estimate }[] {
  const all = context.allMembers();
  const architecture = architectureOfMember(context.own());
  const members = new Map(
    all.flatMap((member) => (canRun(member, architecture) ? [[member.id, member]] : [])),
  );
  // The sample is drawn from all members, so it must be larger for a rare architecture.
  return context
    .someLoads(Math.ceil((consideredMost * all.length) / Math.max(1, members.size)))
    .flatMap((load) => {
      const member = members.get(load.id);
      const open = load.state === "alive" && !load.draining && !load.blocked && !load.leaving;
      if (!open || member?.guests !== true || member.drained) return [];
      return [{ id: member.id, member, estimate: estimateOf(load, [], 0) }];
    });
}

/** Moves run one at a time, so a CRIU that hangs after the handover must not keep all other jobs on this node. */
function startsInTime(job: HostedJob): Promise<boolean> {
  const late = Promise.withResolvers<"late">();
  const limit = setTimeout(() => late.resolve("late"), stallLimitMs);
  return Promise.race([job.running, late.promise])
    .then((result) => result !== "late")
    .finally(() => clearTimeout(limit));
}

/** Moves jobs away from this node, one at a time. */
export class Mover {
  readonly #context: Context;
  readonly #serially = serial();
  #pending = 0;
  readonly #histories = new WeakMap<HostedJob, TargetHistory>();

  constructor(context: Context) {
    this.#context = context;
  }

  get busy(): boolean {
    return this.#pending > 0;
  }

  move(job: HostedJob, request: MoveRequest): Promise<MoveReport> {
    this.#pending += 1;
    return this.#serially(() => this.#move(job, request).finally(() => (this.#pending -= 1)));
  }

  async #move(job: HostedJob, request: MoveRequest): Promise<MoveReport> {
    const { cause, dryRun = false, signal, maxCost } = request;
    if (!(await startsInTime(job))) {
      job.failure = `its start or restore on ${this.#context.own().name} has not finished`;
      return { moved: false, reason: job.failure, attempted: false };
    }
    const { group } = job;
    const { verdict, open } = await examine(this.#context, job);
    if (group === undefined || job.isOver)
      return { moved: false, reason: "the job has ended", attempted: false };
    if ("blocker" in verdict) return { moved: false, reason: verdict.blocker, attempted: false };
    const memoryMiB = Math.ceil((await group.memoryBytes()) / 2 ** 20);
    const needs = { cores: request.cores ?? job.description.cores, memoryMiB };
    const ranked =
      request.targets ??
      candidates(this.#context)
        .toSorted((left, right) => costOnTarget(left.estimate, needs) - costOnTarget(right.estimate, needs))
        .map(({ member }) => member);
    const history = this.#histories.get(job) ?? new TargetHistory();
    this.#histories.set(job, history);
    const reasons: string[] = [];
    let attempted = false;
    let asked = 0;
    for (const target of history.sorted(ranked)) {
      if (job.isOver || signal?.aborted === true || asked === askedMost) break;
      // A node that lacks the job's files does not count, or idle ones of another image could hide the only one that has them.
      const use = { description: job.description, open, trees: verdict.trees };
      const unmet = await unmetRequirement(this.#context, use, target);
      if (unmet !== undefined) {
        reasons.push(unmet);
        continue;
      }
      asked += 1;
      // After a failure, a single full dump asks the least of CRIU and the kernel.
      const plan = {
        job,
        group,
        open,
        trees: verdict.trees,
        target,
        cause,
        needs,
        dryRun,
        signal,
        precopy: !history.hasFailed && request.freezesAtOnce !== true,
      };
      const move = new OutgoingMove(this.#context, maxCost === undefined ? plan : { ...plan, maxCost });
      const { outcome, accepted, declineCode, downtimeMs, sentBytes } = await move.run();
      if (outcome.kind === "moved" || (dryRun && accepted)) {
        if (!dryRun) this.#log(job, `moved to ${target.name} (${cause}); it was paused for ${downtimeMs} ms`);
        return { moved: true, to: target.name, downtimeMs, sentBytes };
      }
      const reason = outcome.kind === "lost" ? `the job was lost: ${outcome.reason}` : outcome.reason;
      const wasKnown = history.hasOtherCpu(target.id);
      history.record(target.id, declineCode, accepted);
      // Idle nodes with another CPU must not use up the attempt, or a busier node with the same CPU would never be asked.
      if (!wasKnown && history.hasOtherCpu(target.id)) asked -= 1;
      if (accepted) {
        this.#log(job, `did not move to ${target.name}: ${reason}`);
        reasons.splice(0, Infinity, reason);
        attempted = true;
        break;
      }
      if (declineCode !== "not-better") reasons.push(reason);
    }
    const reason =
      reasons.slice(-askedMost).join("; ") ||
      (job.isOver ? "the job has ended" : "no other node accepts jobs");
    if (!dryRun && signal?.aborted !== true && (reasons.length > 0 || cause !== "balance"))
      job.failure = reason;
    return { moved: false, reason, attempted };
  }

  #log(job: HostedJob, text: string): void {
    this.#context.say(`job ${job.description.id} ${text}`);
  }
}
