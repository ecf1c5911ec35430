import { evaluateRange } from "../../common/node-range.ts";
import type { RunSlurm } from "./client.ts";

/** `state` is as sinfo(1) prints it, such as `idle`, `draining` or `down*`. */
export type SlurmNodeState = { state: string; reason?: string };

/** `nodes` is empty for a pending job. */
export type SlurmJob = { id: string; nodes: readonly string[] };

/** Returns the state of each node that is in a partition. */
export async function nodeStates(run: RunSlurm): Promise<Map<string, SlurmNodeState>> {
  const rows = rowsOf(await run("sinfo", "--noheader", "--all", "--Node", "--format=%N|%T|%E"));
  return new Map(
    rows.map(([name = "", state = "", ...rest]) => {
      const reason = rest.join("|");
      return [name, reason === "none" ? { state } : { state, reason }];
    }),
  );
}

/** Returns the jobs that have not finished. */
export async function unfinishedJobs(run: RunSlurm): Promise<SlurmJob[]> {
  const states = "PENDING,CONFIGURING,RUNNING,SUSPENDED,STOPPED,COMPLETING";
  const rows = rowsOf(await run("squeue", "--noheader", "--all", `--states=${states}`, "--format=%A|%N"));
  return rows.map(([id = "", nodes = ""]) => ({ id, nodes: nodes === "" ? [] : expandHostList(nodes) }));
}

function rowsOf(output: string): string[][] {
  return output
    .split("\n")
    .filter((line) => line.includes("|"))
    .map((line) => line.split("|"));
}

/** Slurm's host lists are a subset of Provision's ranges. */
function expandHostList(text: string): string[] {
  return evaluateRange(text, (operand) => (operand.kind === "names" ? operand.names : []));
}
