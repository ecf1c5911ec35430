import { foldNames } from "../../common/fold-names.ts";
import type { JobRules } from "../model/job-rules.ts";
import type { RunSlurm } from "./client.ts";
import { nodeStates, unfinishedJobs } from "./queries.ts";

export type DrainedNode = { name: string; rules: JobRules; isUp: boolean };

/** Marks the drains that Provision may undo. A node that an administrator has drained in Slurm has another reason. */
const drainReason = "provision drain or reboot";

/** Applies `drain` and `reboot` to Slurm, and counts the jobs that they wait for. */
export class SlurmDrains {
  /** A count is valid only for the rules for which it was taken. */
  #counts = new Map<string, { rules: JobRules; jobs: number }>();
  /** True until Slurm is known to have no node that Provision has drained. */
  #mayHoldNodes = true;
  #hasController = true;

  /** Returns the number of jobs on a node that drains, or undefined if Slurm has not confirmed the drain yet. */
  jobsOn(name: string, rules: JobRules): number | undefined {
    if (!this.#hasController) return 0;
    const count = this.#counts.get(name);
    return count?.rules === rules ? count.jobs : undefined;
  }

  /** Forgets what is known about Slurm's state, because the controller has restarted or no image can run one. */
  reset({ hasController }: { hasController: boolean }): void {
    this.#hasController = hasController;
    this.#counts.clear();
    this.#mayHoldNodes = true;
  }

  /** Runs no command while no node drains. */
  async apply(nodes: readonly DrainedNode[], run: RunSlurm): Promise<void> {
    const draining = nodes.filter(({ rules }) => (rules.drained ?? rules.rebooting) !== undefined);
    if (draining.length === 0 && !this.#mayHoldNodes) return;
    this.#mayHoldNodes = true;
    const states = await nodeStates(run);
    const wanted = new Set(draining);
    const isDrained = (name: string): boolean => /^(?:drain|inval)/.test(states.get(name)?.state ?? "");
    const held = nodes.filter(({ name }) => isDrained(name) && states.get(name)?.reason === drainReason);
    // A reboot is over for Provision's rules as soon as the next boot starts, but slurmd is not running then.
    const released = held.filter((node) => !wanted.has(node) && node.isUp);
    const added = draining.filter(({ name }) => states.has(name) && !isDrained(name));
    // For a node that has not registered yet, scontrol undoes the drain but reports an error. The next call checks the result.
    if (released.length > 0) await update(run, released, "State=UNDRAIN").catch(() => undefined);
    if (added.length > 0) await update(run, added, "State=DRAIN", `Reason=${drainReason}`);
    this.#mayHoldNodes = draining.length > 0 || held.length > 0;
    if (draining.length > 0) await this.#countJobs(draining, run);
  }

  /** Call it after the drain, so that no job can start behind the count. */
  async #countJobs(draining: readonly DrainedNode[], run: RunSlurm): Promise<void> {
    const placements = (await unfinishedJobs(run)).flatMap(({ id, nodes }) =>
      nodes.map((name) => ({ id, name })),
    );
    const byNode = Map.groupBy(placements, ({ name }) => name);
    this.#counts = new Map(
      draining.map(({ name, rules }) => [name, { rules, jobs: byNode.get(name)?.length ?? 0 }]),
    );
    const evicted = draining
      .filter(({ rules }) => rules.drained?.evicts === true || rules.rebooting?.evicts === true)
      .flatMap(({ name }) => byNode.get(name) ?? []);
    if (evicted.length > 0) await run("scancel", "--quiet", ...new Set(evicted.map(({ id }) => id)));
  }
}

async function update(run: RunSlurm, nodes: readonly DrainedNode[], ...values: string[]): Promise<void> {
  await run("scontrol", "update", `NodeName=${foldNames(nodes.map(({ name }) => name))}`, ...values);
}
