import { randomUUID } from "node:crypto";
import {
  type AssignedTask,
  type Task,
  taskLimitMs,
  type TaskOutcome,
  type TaskRequest,
  type TaskResult,
} from "../../../common/tasks.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import { type UnsupportedAgents, unsupportedAgentText } from "../../netboot/tracker/unsupported-agents.ts";
import type { ClusterNode } from "../../state/model/node.ts";

/** An agent learns of a task with its next heartbeat, unless it is still running one that was cancelled. */
const fetchLimitMs = 60_000;
const resultLimitMs = taskLimitMs + 20_000;

type Entry = AssignedTask & {
  finish: (result: TaskResult) => void;
  timer?: NodeJS.Timeout;
  isFetched?: true;
};

/** Holds the tasks (common/tasks.ts) that wait for each node. They are only in memory, so a restart of the head cancels them. */
export class NodeTasks {
  readonly #tracker: Pick<Tracker, "stateOf" | "reportOf">;
  readonly #unsupportedAgents: Pick<UnsupportedAgents, "has">;
  readonly #queues = new Map<number, Entry[]>();

  constructor(
    tracker: Pick<Tracker, "stateOf" | "reportOf">,
    unsupportedAgents: Pick<UnsupportedAgents, "has">,
  ) {
    this.#unsupportedAgents = unsupportedAgents;
    this.#tracker = tracker;
  }

  /** Returns why a node cannot run a task now. */
  refusal(node: ClusterNode): string | undefined {
    if (this.#tracker.stateOf(node).phase !== "up") return "the node is not up";
    if (this.#unsupportedAgents.has(node.id)) return unsupportedAgentText;
    return this.#tracker.reportOf(node) === undefined ? "the node has not sent a report yet" : undefined;
  }

  /** Runs a task after the node's earlier ones. Never rejects. */
  run({ id: nodeId }: ClusterNode, task: Task, signal: AbortSignal): Promise<TaskResult> {
    const { promise, resolve } = Promise.withResolvers<TaskResult>();
    const queue = this.#queues.get(nodeId) ?? [];
    const cancel = (): void => entry.finish({ error: "the task was cancelled" });
    // Thousands of tasks may share the caller's signal, and Node warns about more than ten listeners.
    const own = AbortSignal.any([signal]);
    const entry: Entry = {
      id: randomUUID(),
      task,
      finish: (result) => {
        clearTimeout(entry.timer);
        own.removeEventListener("abort", cancel);
        queue.splice(queue.indexOf(entry), 1);
        if (queue[0] === undefined) this.#queues.delete(nodeId);
        else offer(queue[0]);
        resolve(result);
      },
    };
    this.#queues.set(nodeId, queue);
    if (queue.push(entry) === 1) offer(entry);
    own.addEventListener("abort", cancel);
    if (own.aborted) cancel();
    return promise;
  }

  has(nodeId: number): boolean {
    return this.#queues.has(nodeId);
  }

  /** Returns the task for a node that asks for it. */
  fetch({ id: nodeId }: ClusterNode, { kinds }: TaskRequest): AssignedTask | undefined {
    const entry = this.#queues.get(nodeId)?.[0];
    if (entry === undefined) return undefined;
    if (!kinds.includes(entry.task.kind)) {
      entry.finish({ error: "its agent does not know this task; reboot the node" });
      return undefined;
    }
    if (!entry.isFetched) {
      clearTimeout(entry.timer);
      entry.isFetched = true;
      entry.timer = failAfter(entry, resultLimitMs, "the node sent no result");
    }
    return { id: entry.id, task: entry.task };
  }

  /** Accepts a result. It ignores one for a task that has ended. */
  finish({ id: nodeId }: ClusterNode, { id, ...result }: TaskOutcome): void {
    const entry = this.#queues.get(nodeId)?.[0];
    if (entry?.id === id) entry.finish(result);
  }
}

function offer(entry: Entry): void {
  entry.timer ??= failAfter(entry, fetchLimitMs, "the node did not fetch the task");
}

function failAfter(entry: Entry, ms: number, what: string): NodeJS.Timeout {
  return setTimeout(() => entry.finish({ error: `${what} within ${ms / 1000} s` }), ms).unref();
}
