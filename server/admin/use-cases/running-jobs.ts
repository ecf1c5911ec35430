import { basename } from "node:path";
import { type Job, listJobs } from "../../../agent/local/job-list.ts";
import { nodeNamed } from "../../state/model/node-lookup.ts";
import type { UseCaseDeps } from "./deps.ts";
import { agentSocket } from "../../workload/local-agent/head-agent.ts";

/** `problem` is the reason why the list is missing or incomplete. */
export type RunningJobs = { jobs: readonly Job[]; problem: string | undefined };

/** Lists the cluster jobs on a node, through the head's agent. */
export class RunningJobUseCases {
  readonly #deps: Pick<UseCaseDeps, "config" | "directory">;

  constructor(deps: Pick<UseCaseDeps, "config" | "directory">) {
    this.#deps = deps;
  }

  /** Like `mps --all` for an ordinary user, it returns program names without their arguments. @throws AppError("not-found") */
  async on(name: string): Promise<RunningJobs> {
    const { config, directory } = this.#deps;
    const node = nodeNamed(name, directory);
    if (!config.cluster.agent)
      return { jobs: [], problem: "the head runs no agent (cluster.agent is false)" };
    const { jobs, problem } = await listJobs(agentSocket(config), node);
    const programOf = ({ command }: Job): string => basename(command.split(" ", 1)[0] ?? "");
    return { jobs: jobs.map((job) => Object.assign(job, { command: programOf(job) })), problem };
  }
}
